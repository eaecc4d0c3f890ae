import Commands
import Paxos
import Rows
import ShardState

/// Clients of all nodes that wait for an element of a list or a sorted set, or for an entry of a stream (`BLPOP` and its relatives). The leader keeps
/// them in order of arrival, and wakes one client for each element. That client then sends the command that takes the element.
///
/// Nothing is lost with the leader: the nodes retry at its successor, with their clients' arrival times.
final class BlockedClients {
    private struct Waiter {
        let id: QueryID
        var command: AwaitElements
        let until: Instant
        /// The last check found no element, and the keys have not changed since.
        var isChecked = false

        var arrival: Int64 { command.arrival }
        /// A client that only reads a stream takes nothing from the others.
        var isExclusive: Bool { if case .entries = command.awaited { false } else { true } }

        /// The queries that tell whether this client can be woken. Clients that wait for the same key share them.
        var questions: [AwaitElements] {
            var question = command
            question.arrival = 0
            guard case .elements = command.awaited else { return [question] }
            return command.keys.map { AwaitElements(keys: [$0], awaited: command.awaited, hasWaited: command.hasWaited) }
        }
    }

    /// An element that is reserved for a woken client until the table applies its command.
    private struct Grant {
        let node: NodeID
        let arrival: Int64
        let until: Instant
    }

    /// A woken client that does not take its element within this time counts as disconnected.
    private static let grantTimeout = TimeSpan.milliseconds(1000)
    private static let questionsMax = 256

    /// Unowned, because the replica keeps the completions of `read`, which keep this object.
    private unowned let replica: Replica
    private let loopback: Loopback
    private let read: (Query, @escaping (Outcome?) -> Void) -> Void

    /// Ascending by arrival.
    private var waiters: [Waiter] = []
    private var waitedKeys: [[UInt8]: Int] = [:]
    private var grants: [[UInt8]: [Grant]] = [:]
    private var isChecking = false

    init(_ replica: Replica, loopback: Loopback, read: @escaping (Query, @escaping (Outcome?) -> Void) -> Void) {
        self.replica = replica
        self.loopback = loopback
        self.read = read
    }

    /// Whether the table has to report changes. A reserved element counts until it is taken.
    var isNeeded: Bool { !waiters.isEmpty || !grants.isEmpty }

    func take(_ token: UInt64, from node: NodeID, _ command: AwaitElements) {
        let id = QueryID(node: node, token: token)
        guard replica.status.leads != nil else { return refuse(id) }
        remove { $0.id == id }
        let waiter = Waiter(id: id, command: command, until: replica.timing.now + ShardLimits.longPollTime)
        // A client that asks again has not got its element.
        for key in command.keys { grants[key]?.removeAll { $0.node == node && $0.arrival == waiter.arrival } }
        waiters.insert(waiter, at: waiters.firstIndex { $0.arrival > waiter.arrival } ?? waiters.count)
        for key in command.keys { waitedKeys[key, default: 0] += 1 }
        check()
    }

    /// The client has timed out or disconnected. Another client can have its element.
    func leave(_ node: NodeID, _ arrival: Int64) {
        dismiss { $0.id.node == node && $0.arrival == arrival }
        for (key, granted) in grants where granted.contains(where: { $0.node == node && $0.arrival == arrival }) {
            grants[key] = granted.filter { $0.node != node || $0.arrival != arrival }
            recheck(at: [key])
        }
    }

    private func recheck(at keys: Set<[UInt8]>) {
        for index in waiters.indices where waiters[index].command.keys.contains(where: keys.contains) { waiters[index].isChecked = false }
        check()
    }

    private func remove(where isRemoved: (Waiter) -> Bool) {
        for waiter in waiters where isRemoved(waiter) {
            for key in waiter.command.keys { waitedKeys[key] = waitedKeys[key].flatMap { $0 > 1 ? $0 - 1 : nil } }
        }
        waiters.removeAll(where: isRemoved)
    }

    /// Answers these clients' nodes that there is no element. The nodes ask again for clients that still wait.
    private func dismiss(where isDismissed: (Waiter) -> Bool) {
        let dismissed = waiters.filter(isDismissed)
        remove(where: isDismissed)
        for waiter in dismissed { answer(waiter.id, isWoken: false) }
    }

    private func answer(_ id: QueryID, isWoken: Bool) { loopback.send(.answer(token: id.token, .integer(isWoken ? 1 : 0)), to: id.node) }

    private func refuse(_ id: QueryID) { loopback.send(.queryRefused(token: id.token, replica.notLeader), to: id.node) }

    // MARK: Events

    /// Call this whenever this replica may have lost the leadership.
    func followLeader() {
        guard isNeeded, replica.status.leads == nil else { return }
        let refused = waiters
        (waiters, waitedKeys, grants) = ([], [:], [:])
        for waiter in refused { refuse(waiter.id) }
    }

    private static let takingEvents: Set<String> = ["lpop", "rpop", "zpopmin", "zpopmax"]

    /// Nil if any key may have changed.
    func changed(_ changes: KeyChanges?) {
        guard isNeeded else { return }
        guard let changes, !changes.isFlushed else {
            for index in waiters.indices { waiters[index].isChecked = false }
            return check()
        }
        var keys: Set<[UInt8]> = []
        for change in changes.changes {
            if change.events.isEmpty || change.events.contains(where: { Self.takingEvents.contains($0.name) }),
                !(grants[change.key] ?? []).isEmpty
            {
                grants[change.key]?.removeFirst()
                if grants[change.key]?.isEmpty ?? false { grants[change.key] = nil }
            }
            if waitedKeys[change.key] != nil { keys.insert(change.key) }
        }
        if !keys.isEmpty { recheck(at: keys) }
    }

    var deadline: Instant {
        let waiter = waiters.map(\.until).min() ?? .distantFuture
        return min(waiter, grants.values.lazy.compactMap(\.first?.until).min() ?? .distantFuture)
    }

    func tick() {
        let now = replica.timing.now
        dismiss { $0.until <= now }
        for (key, granted) in grants where granted.contains(where: { $0.until <= now }) {
            grants[key] = granted.filter { $0.until > now }
            recheck(at: [key])
        }
        grants = grants.filter { !$0.value.isEmpty }
    }

    // MARK: Waking

    private func check() {
        guard !isChecking else { return }
        var questions: [AwaitElements] = []
        var asked: Set<AwaitElements> = []
        var seen: Set<QueryID> = []
        for index in waiters.indices where !waiters[index].isChecked && questions.count < Self.questionsMax {
            waiters[index].isChecked = true
            seen.insert(waiters[index].id)
            for question in waiters[index].questions where asked.insert(question).inserted { questions.append(question) }
        }
        guard !questions.isEmpty else { return }
        isChecking = true
        read(.transaction(Transaction(conditions: [], commands: questions.map { .query(.read($0)) }))) { [self] outcome in
            isChecking = false
            if outcome == .failed(.keysElsewhere) {
                // Another shard has some of the keys. The nodes ask again, and find it.
                dismiss { seen.contains($0.id) }
                return check()
            }
            guard case .transaction(let outcomes?) = outcome, outcomes.count == questions.count else { return }
            var available: [AwaitElements: [Int64?]] = [:]
            for (question, outcome) in zip(questions, outcomes) {
                if case .integers(let numbers) = outcome { available[question] = numbers }
            }
            wake(available, to: seen)
            check()
        }
    }

    /// Wakes the clients that have waited longest first.
    private func wake(_ available: [AwaitElements: [Int64?]], to seen: Set<QueryID>) {
        var served: Set<QueryID> = []
        // Keys for which an earlier waiter needs another check. Later ones wait for that check, or they would overtake it.
        var undecided: Set<[UInt8]> = []
        for index in waiters.indices {
            let waiter = waiters[index]
            guard seen.contains(waiter.id) else {
                if !waiter.isChecked { undecided.formUnion(waiter.command.keys) }
                continue
            }
            let counts = waiter.questions.flatMap { available[$0] ?? [] }
            let isExclusive = waiter.isExclusive
            let found = zip(waiter.command.keys, counts).first { key, count in
                count.map { $0 > (isExclusive ? Int64(grants[key]?.count ?? 0) : 0) } ?? true
            }
            guard let (key, count) = found else { continue }
            if isExclusive, count != nil, undecided.contains(key) {
                waiters[index].isChecked = false
                undecided.formUnion(waiter.command.keys)
                continue
            }
            served.insert(waiter.id)
            // An error takes nothing, so every client gets it.
            if isExclusive, count != nil {
                grants[key, default: []].append(
                    Grant(node: waiter.id.node, arrival: waiter.arrival, until: replica.timing.now + Self.grantTimeout))
            }
            answer(waiter.id, isWoken: true)
        }
        if !served.isEmpty { remove { served.contains($0.id) } }
        for index in waiters.indices where seen.contains(waiters[index].id) { waiters[index].command.hasWaited = true }
    }
}
