import KeyValue
import Paxos

/// Clients of all nodes that wait for an element of a list or a sorted set, or for an entry of a stream (`BLPOP` and its relatives). The leader keeps
/// them in the order in which they came, and tells as many that it is their turn as there are elements. Each then sends the command that takes one.
///
/// Nothing is lost with the leader: the nodes ask its successor, and say again when their clients came.
final class BlockedClients {
    private struct WaiterID: Hashable {
        let node: NodeID
        let token: UInt64
    }

    private struct Waiter {
        let id: WaiterID
        var command: CollectionCommand
        let until: Instant
        /// Nothing was there for it, and nothing has changed since.
        var isChecked = false

        var arrival: Int64 { command.numbers.first ?? 0 }
        var isForMembers: Bool { command.numbers.count == 2 && command.items.isEmpty }

        /// What has to be asked to know whether it is its turn. Many wait for the same key.
        var questions: [CollectionCommand] {
            let rest = [0] + command.numbers.dropFirst()
            guard isForMembers else { return [CollectionCommand(.awaitTurn, command.keys, numbers: rest, items: command.items)] }
            return command.keys.map { CollectionCommand(.awaitTurn, [$0], numbers: rest) }
        }
    }

    /// A client has been told that it is its turn, and the table does not have its command yet.
    private struct Grant {
        let node: NodeID
        let arrival: Int64
        let until: Instant
    }

    /// Who does not take its turn within this time has gone.
    private static let grantTime = TimeSpan.milliseconds(1000)
    private static let questionsMax = 256

    private let timing: any TimingPort
    private let leads: () -> Bool
    private let read: (Query, @escaping (Outcome?) -> Void) -> Void
    /// Nil refuses: this node does not lead.
    private let answer: (NodeID, UInt64, Outcome?) -> Void

    /// Ascending by arrival.
    private var waiters: [Waiter] = []
    private var waitedKeys: [[UInt8]: Int] = [:]
    private var grants: [[UInt8]: [Grant]] = [:]
    private var isLooking = false

    init(
        timing: any TimingPort, leads: @escaping () -> Bool, read: @escaping (Query, @escaping (Outcome?) -> Void) -> Void,
        answer: @escaping (NodeID, UInt64, Outcome?) -> Void
    ) {
        self.timing = timing
        self.leads = leads
        self.read = read
        self.answer = answer
    }

    /// Whether the table has to report changes. An element that is spoken for counts until it is taken.
    var isNeeded: Bool { !waiters.isEmpty || !grants.isEmpty }

    func take(_ token: UInt64, from node: NodeID, _ command: CollectionCommand) {
        guard leads() else { return answer(node, token, nil) }
        let id = WaiterID(node: node, token: token)
        remove { $0.id == id }
        let waiter = Waiter(id: id, command: command, until: timing.now + ShardLimits.longPollTime)
        // Who asks again has found nothing.
        for key in command.keys { grants[key]?.removeAll { $0.node == node && $0.arrival == waiter.arrival } }
        waiters.insert(waiter, at: waiters.firstIndex { $0.arrival > waiter.arrival } ?? waiters.count)
        for key in command.keys { waitedKeys[key, default: 0] += 1 }
        look()
    }

    /// The client has waited long enough, or has gone. Somebody else can have its turn.
    func leave(_ node: NodeID, _ arrival: Int64) {
        let left = waiters.filter { $0.id.node == node && $0.arrival == arrival }
        remove { $0.id.node == node && $0.arrival == arrival }
        for waiter in left { answer(node, waiter.id.token, .integer(0)) }
        for (key, granted) in grants where granted.contains(where: { $0.node == node && $0.arrival == arrival }) {
            grants[key] = granted.filter { $0.node != node || $0.arrival != arrival }
            lookAgain(at: [key])
        }
    }

    private func lookAgain(at keys: Set<[UInt8]>) {
        for index in waiters.indices where waiters[index].command.keys.contains(where: keys.contains) { waiters[index].isChecked = false }
        look()
    }

    private func remove(where isMeant: (Waiter) -> Bool) {
        for waiter in waiters where isMeant(waiter) {
            for key in waiter.command.keys { waitedKeys[key] = waitedKeys[key].flatMap { $0 > 1 ? $0 - 1 : nil } }
        }
        waiters.removeAll(where: isMeant)
    }

    // MARK: Events

    /// To be called whenever this replica may have ceased to lead.
    func followLeader() {
        guard !waiters.isEmpty || !grants.isEmpty, !leads() else { return }
        let refused = waiters
        (waiters, waitedKeys, grants) = ([], [:], [:])
        for waiter in refused { answer(waiter.id.node, waiter.id.token, nil) }
    }

    private static let takingEvents: Set<String> = ["lpop", "rpop", "zpopmin", "zpopmax"]

    /// Nil if any key may have changed.
    func changed(_ changes: KeyChanges?) {
        guard isNeeded else { return }
        guard let changes, !changes.isAnew else {
            for index in waiters.indices { waiters[index].isChecked = false }
            return look()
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
        if !keys.isEmpty { lookAgain(at: keys) }
    }

    var deadline: Instant {
        let waiter = waiters.map(\.until).min() ?? .distantFuture
        return min(waiter, grants.values.lazy.compactMap(\.first?.until).min() ?? .distantFuture)
    }

    func tick() {
        let now = timing.now
        let overdue = waiters.filter { $0.until <= now }
        if !overdue.isEmpty {
            remove { $0.until <= now }
            for waiter in overdue { answer(waiter.id.node, waiter.id.token, .integer(0)) }
        }
        for (key, granted) in grants where granted.contains(where: { $0.until <= now }) {
            grants[key] = granted.filter { $0.until > now }
            lookAgain(at: [key])
        }
        grants = grants.filter { !$0.value.isEmpty }
    }

    // MARK: Turns

    private func look() {
        guard !isLooking else { return }
        var questions: [CollectionCommand] = []
        var asked: Set<CollectionCommand> = []
        var seen: Set<WaiterID> = []
        for index in waiters.indices where !waiters[index].isChecked && questions.count < Self.questionsMax {
            waiters[index].isChecked = true
            seen.insert(waiters[index].id)
            for question in waiters[index].questions where asked.insert(question).inserted { questions.append(question) }
        }
        guard !questions.isEmpty else { return }
        isLooking = true
        read(.transaction(Transaction(conditions: [], commands: questions.map { .query(.collection($0)) }))) { [self] outcome in
            isLooking = false
            if outcome == .failed(.keysElsewhere) {
                // Another shard has some of the keys. The nodes ask again, and find it.
                let refused = waiters.filter { seen.contains($0.id) }
                remove { seen.contains($0.id) }
                for waiter in refused { answer(waiter.id.node, waiter.id.token, .integer(0)) }
                return look()
            }
            guard case .transaction(let outcomes?) = outcome, outcomes.count == questions.count else { return }
            var available: [CollectionCommand: [Int64?]] = [:]
            for (question, outcome) in zip(questions, outcomes) {
                if case .integers(let numbers) = outcome { available[question] = numbers }
            }
            giveTurns(available, to: seen)
            look()
        }
    }

    /// Those who have waited longest come first.
    private func giveTurns(_ available: [CollectionCommand: [Int64?]], to seen: Set<WaiterID>) {
        var served: Set<WaiterID> = []
        // Keys for which an earlier waiter needs another look. Later ones wait for that look, or they would overtake it.
        var undecided: Set<[UInt8]> = []
        for index in waiters.indices {
            let waiter = waiters[index]
            guard seen.contains(waiter.id) else {
                if !waiter.isChecked { undecided.formUnion(waiter.command.keys) }
                continue
            }
            let counts = waiter.questions.flatMap { available[$0] ?? [] }
            // Whoever only reads takes nothing from the others.
            let isExclusive = waiter.isForMembers || !waiter.command.items.isEmpty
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
            // An error takes nothing, and so everybody gets it.
            if isExclusive, count != nil {
                grants[key, default: []].append(Grant(node: waiter.id.node, arrival: waiter.arrival, until: timing.now + Self.grantTime))
            }
            answer(waiter.id.node, waiter.id.token, .integer(1))
        }
        if !served.isEmpty { remove { served.contains($0.id) } }
        for index in waiters.indices where seen.contains(waiters[index].id) { waiters[index].command = waiters[index].command.afterWaiting }
    }
}
