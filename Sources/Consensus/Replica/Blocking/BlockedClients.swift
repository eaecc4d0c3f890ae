import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Clients of all nodes that wait for an element of a list or a sorted set, or for an entry of a stream (`BLPOP` and its relatives). The leader keeps
/// them in order of arrival, and wakes one client for each element. That client then sends the command that takes the element.
///
/// Nothing is lost with the leader: the nodes retry at its successor, with their clients' arrival times.
final class BlockedClients {
    private static let questionsMax: Int = 256
    static let retryDelay: TimeSpan = .milliseconds(50)

    /// Unowned, because the replica keeps the completions of `read`, which keep this object.
    private unowned let replica: Replica
    private let loopback: Loopback
    private let read: (Query, @escaping (Outcome?) -> Void) -> Void

    private var lines = WaitingLines()
    private var reservations = Reservations()
    private(set) lazy var typeChecks = TypeChecks(replica) { [unowned self] in answer($0, isWoken: true) }
    /// Set after a check that the table had no time for.
    private var retryAt: Instant?
    private var isChecking = false

    init(_ replica: Replica, loopback: Loopback, read: @escaping (Query, @escaping (Outcome?) -> Void) -> Void) {
        self.replica = replica
        self.loopback = loopback
        self.read = read
    }

    /// Whether the table has to report changes. A reserved element counts until it is taken.
    var isNeeded: Bool { !lines.isEmpty || !reservations.isEmpty }

    func take(_ token: UInt64, from node: NodeID, _ command: AwaitElements) {
        let id = QueryID(node: node, token: token)
        guard replica.status.leads != nil else { return refuse(id) }
        let waiter = Waiter(id, command, until: replica.timing.now + ShardLimits.longPollTime)
        for earlier in lines.waiters(of: waiter.client) where earlier.id == id { lines.remove(earlier) }
        // A client that asks again has not got its element.
        release(command.keys, of: waiter.client)
        lines.insert(waiter)
        check()
        if waiter.isNew { typeChecks.add(waiter) }
    }

    /// The client has timed out or disconnected. Another client can have its element.
    func leave(_ node: NodeID, _ command: StopAwaiting) {
        let client = Waiter.Client(node: node, arrival: command.arrival)
        for waiter in lines.waiters(of: client) { answer(waiter, isWoken: false) }
        release(command.keys, of: client)
        check()
    }

    private func release(_ keys: [Key], of client: Waiter.Client) {
        for key in keys where reservations.end(key, for: client) { lines.recheck(key: key) }
    }

    /// If the client is not woken and still waits, its node asks again. After 0 it ignores keys of another type, and after -1 it is still new.
    private func answer(_ waiter: Waiter, isWoken: Bool) {
        guard !waiter.isGone else { return }
        lines.remove(waiter)
        loopback.send(.answer(token: waiter.id.token, .integer(isWoken ? 1 : waiter.isNew ? -1 : 0)), to: waiter.id.node)
    }

    private func refuse(_ id: QueryID) { loopback.send(.queryRefused(token: id.token, replica.notLeader), to: id.node) }

    // MARK: Events

    /// Call this whenever this replica may have lost the leadership.
    func followLeader() {
        guard isNeeded, replica.status.leads == nil else { return }
        reservations = Reservations()
        for waiter in lines.all {
            lines.remove(waiter)
            refuse(waiter.id)
        }
    }

    private static let takingEvents: Set<String> = ["lpop", "rpop", "zpopmin", "zpopmax"]

    /// Nil if any key may have changed.
    func changed(_ changes: KeyChanges?) {
        guard isNeeded else { return }
        guard let changes, !changes.isFlushed else {
            lines.recheckAll()
            return check()
        }
        for change in changes.changes {
            if change.events.isEmpty || change.events.contains(where: { Self.takingEvents.contains($0.name) }) {
                reservations.endFirst(of: change.key)
            }
            lines.recheck(key: change.key)
        }
        check()
    }

    var deadline: Instant {
        min(lines.firstDue?.until ?? .distantFuture, reservations.deadline, retryAt ?? .distantFuture, typeChecks.deadline)
    }

    func tick() {
        let now = replica.timing.now
        while let waiter = lines.firstDue, waiter.until <= now { answer(waiter, isWoken: false) }
        while let key = reservations.endOneDue(at: now) { lines.recheck(key: key) }
        if now >= retryAt ?? .distantFuture { retryAt = nil }
        check()
        typeChecks.tick()
    }

    // MARK: Waking

    /// Each answer counts what there is to take. Nil stands for an error.
    private typealias Answers = [AwaitElements: Int64?]

    private func check() {
        guard !isChecking, retryAt == nil else { return }
        let questions: [AwaitElements] = lines.takeUnchecked(atMost: Self.questionsMax)
        guard !questions.isEmpty else { return }
        isChecking = true
        read(.transaction(Transaction(conditions: [], commands: questions.map { .query(.read($0)) }))) { [weak self] outcome in
            // The read may have gone to the node's client, which outlives the replica.
            guard let self else { return }
            isChecking = false
            if outcome == .failed(.keysElsewhere) {
                // Another shard has some of the keys. The nodes ask again, and find it.
                for waiter in questions.flatMap(lines.waiters(asking:)) { answer(waiter, isWoken: false) }
                return check()
            }
            guard case .transaction(let outcomes?) = outcome, outcomes.count == questions.count else {
                for question in questions { lines.recheck(question) }
                retryAt = replica.timing.now + Self.retryDelay
                return replica.timing.requestIteration()
            }
            var answers: Answers = [:]
            for case (let question, .integers(let counts)) in zip(questions, outcomes) { answers[question] = counts.first }
            wake(asking: questions, answers)
            check()
        }
    }

    /// Wakes one client for each element, and those first that have waited longest.
    private func wake(asking questions: [AwaitElements], _ answers: Answers) {
        // An error takes nothing from the others.
        for question in questions where answers[question] == .some(nil) || !question.takesElement && answers[question] != 0 {
            for waiter in lines.waiters(asking: question) { answer(waiter, isWoken: true) }
        }
        func hasElement(_ question: AwaitElements) -> Bool { (answers[question] ?? 0) ?? 0 > reservations.count(of: question.keys[0]) }
        var open = questions.filter(hasElement)
        while let waiter = open.compactMap(lines.first(asking:)).min(by: { $0.client.arrival < $1.client.arrival }),
            let question = waiter.questions.first(where: hasElement)
        {
            reservations.add(question.keys[0], for: waiter.client, at: replica.timing.now)
            answer(waiter, isWoken: true)
            open = open.filter(hasElement)
        }
    }
}
