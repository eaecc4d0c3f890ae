import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Clients of all nodes that wait for an element of a list or a sorted set, or for an entry of a stream (`BLPOP` and its relatives). The
/// leader keeps them in order of arrival, and wakes one client for each element. That client then sends the command that takes the element.
///
/// A change of leader loses nothing: the nodes send their requests again to the new one, with the times at which their clients blocked.
final class BlockedClients {
    private static let conditionsPerCheckMax: Int = 256
    static let failedCheckRetryDelay: TimeSpan = .milliseconds(50)

    /// Unowned to avoid a cycle: the replica retains the completions of `readLocalTable`, which retain this object.
    private unowned let replica: Replica
    private let messageTransport: ServiceMessageRouter
    private let readLocalTable: (Query, @escaping (Outcome?) -> Void) -> Void

    private var waiterQueues = WaiterQueues()
    private var reservations = ElementReservations()
    private(set) lazy var keyTypeChecks = BlockedKeyTypeChecks(replica) { [unowned self] in answer($0, isWoken: true) }
    /// When to check the keys again, after the table has failed to answer a check. Nil otherwise.
    private var elementCheckRetryAt: Instant?
    private var isElementCheckInFlight = false

    init(
        _ replica: Replica, messageTransport: ServiceMessageRouter, readLocalTable: @escaping (Query, @escaping (Outcome?) -> Void) -> Void
    ) {
        self.replica = replica
        self.messageTransport = messageTransport
        self.readLocalTable = readLocalTable
    }

    /// Whether the table has to report changed keys: clients are waiting, or a reserved element has not been taken yet.
    var needsKeyChangeReports: Bool { !waiterQueues.isEmpty || !reservations.isEmpty }

    func addWaiter(_ token: UInt64, from node: NodeID, _ command: AwaitElements) {
        let id = QueryID(node: node, requestToken: token)
        guard replica.status.leads != nil else { return refuse(id) }
        let waiter = BlockedRequest(id, command, expiresAt: replica.timing.now + ShardLimits.blockingLongPollTimeout)
        for earlier in waiterQueues.waiters(of: waiter.client) where earlier.id == id { waiterQueues.remove(earlier) }
        // If a woken client asks to wait again, it failed to take the element that was reserved for it. Release that element for others.
        releaseReservations(command.keys, of: waiter.client)
        waiterQueues.insert(waiter)
        checkForAvailableElements()
        if waiter.needsKeyTypeCheck { keyTypeChecks.add(waiter) }
    }

    /// Removes a client that has timed out or disconnected. Another client can then have the element that was reserved for it.
    func removeClient(_ node: NodeID, _ command: StopAwaiting) {
        let client = BlockedRequest.ClientID(node: node, blockedAtMicroseconds: command.arrival)
        for waiter in waiterQueues.waiters(of: client) { answer(waiter, isWoken: false) }
        releaseReservations(command.keys, of: client)
        checkForAvailableElements()
    }

    private func releaseReservations(_ keys: [Key], of client: BlockedRequest.ClientID) {
        for key in keys where reservations.removeIfReserved(key, for: client) { waiterQueues.scheduleElementCheck(key: key) }
    }

    /// Answers the waiter's request with an integer. 1 wakes the client. 0 and -1 both tell its node to send the request again: 0 if the
    /// keys' types have been checked, so that wrong types are ignored from now on, and -1 if they have not.
    private func answer(_ waiter: BlockedRequest, isWoken: Bool) {
        guard !waiter.isRemovedFromQueues else { return }
        waiterQueues.remove(waiter)
        messageTransport.send(
            .answer(token: waiter.id.requestToken, .integer(isWoken ? 1 : waiter.needsKeyTypeCheck ? -1 : 0)), to: waiter.id.node)
    }

    private func refuse(_ id: QueryID) {
        messageTransport.send(.queryRefused(token: id.requestToken, replica.notLeaderRefusal), to: id.node)
    }

    // MARK: Changes of leader, changed keys and timeouts

    /// Refuses all waiting requests if this replica no longer leads, so their nodes retry at the new leader. Only a leader wakes clients.
    func refuseAllUnlessLeader() {
        guard needsKeyChangeReports, replica.status.leads == nil else { return }
        reservations = ElementReservations()
        for waiter in waiterQueues.allWaiters {
            waiterQueues.remove(waiter)
            refuse(waiter.id)
        }
    }

    private static let popEventNames: Set<String> = ["lpop", "rpop", "zpopmin", "zpopmax"]

    /// Ends the reservations of elements that were taken, and rechecks the changed keys. `changes` is nil if any key may have changed.
    func keysChanged(_ changes: KeyChanges?) {
        guard needsKeyChangeReports else { return }
        guard let changes, !changes.isFlushed else {
            waiterQueues.scheduleAllElementChecks()
            return checkForAvailableElements()
        }
        for change in changes.changes {
            if change.events.isEmpty || change.events.contains(where: { Self.popEventNames.contains($0.name) }) {
                reservations.endOldestReservation(of: change.key)
            }
            waiterQueues.scheduleElementCheck(key: change.key)
        }
        checkForAvailableElements()
    }

    var deadline: Instant {
        min(
            waiterQueues.nextToExpire?.expiresAt ?? .distantFuture, reservations.deadline, elementCheckRetryAt ?? .distantFuture,
            keyTypeChecks.deadline)
    }

    func tick() {
        let now = replica.timing.now
        while let waiter = waiterQueues.nextToExpire, waiter.expiresAt <= now { answer(waiter, isWoken: false) }
        while let key = reservations.endOneExpiredReservation(at: now) { waiterQueues.scheduleElementCheck(key: key) }
        if now >= elementCheckRetryAt ?? .distantFuture { elementCheckRetryAt = nil }
        checkForAvailableElements()
        keyTypeChecks.tick()
    }

    // MARK: Waking clients whose keys have elements

    /// How many elements are available for each key and kind of wait. Nil means that the client's command would fail, such as on a key of
    /// the wrong type.
    private typealias AvailableElementCounts = [AwaitElements: Int64?]

    private func checkForAvailableElements() {
        guard !isElementCheckInFlight, elementCheckRetryAt == nil else { return }
        let questions = waiterQueues.takeWakeConditionsToCheck(atMost: Self.conditionsPerCheckMax)
        guard !questions.isEmpty else { return }
        isElementCheckInFlight = true
        readLocalTable(.transaction(Transaction(conditions: [], commands: questions.map { .query(.read($0)) }))) { [weak self] outcome in
            // This object may be gone: the read may have been passed to the node's `ClientPort`, which outlives the replica.
            guard let self else { return }
            isElementCheckInFlight = false
            if outcome == .failed(.keysElsewhere) {
                // Some keys have moved to another shard. End the requests, so that the clients' nodes send them again, to the right shard.
                for waiter in questions.flatMap(waiterQueues.waiters(waitingFor:)) { answer(waiter, isWoken: false) }
                return checkForAvailableElements()
            }
            guard case .transaction(let outcomes?) = outcome, outcomes.count == questions.count else {
                for question in questions { waiterQueues.scheduleElementCheck(question) }
                elementCheckRetryAt = replica.timing.now + Self.failedCheckRetryDelay
                return replica.timing.scheduleEndOfIteration()
            }
            var answers: AvailableElementCounts = [:]
            for case (let question, .integers(let counts)) in zip(questions, outcomes) { answers[question] = counts.first }
            wakeClients(waitingFor: questions, answers)
            checkForAvailableElements()
        }
    }

    /// Wakes one client for each available element, starting with the clients that have waited longest.
    private func wakeClients(waitingFor questions: [AwaitElements], _ answers: AvailableElementCounts) {
        // First wake all clients that will get an error, or that only read a stream. They take no element from the others, so they need no
        // reservation.
        for question in questions where answers[question] == .some(nil) || !question.consumesElement && answers[question] != 0 {
            for waiter in waiterQueues.waiters(waitingFor: question) { answer(waiter, isWoken: true) }
        }
        func hasElement(_ question: AwaitElements) -> Bool { (answers[question] ?? 0) ?? 0 > reservations.count(of: question.keys[0]) }
        var open = questions.filter(hasElement)
        while let waiter = open.compactMap(waiterQueues.firstWaiter(waitingFor:)).min(by: {
            $0.client.blockedAtMicroseconds < $1.client.blockedAtMicroseconds
        }),
            let question = waiter.wakeConditions.first(where: hasElement)
        {
            reservations.reserveElement(question.keys[0], for: waiter.client, at: replica.timing.now)
            answer(waiter, isWoken: true)
            open = open.filter(hasElement)
        }
    }
}
