import DecreeCommands
import DecreeRows
import DecreeShardState

/// Two shards with the real state machine, and two transactions that each append their number to a key in both. Any command in flight may
/// be applied next. A coordinator may stop at any step, and a shard may begin a recovery at any time.
struct CommitState: LogState {
    /// The sender of a command, which waits for its answer: a transaction's coordinator, or a participant that recovers the transaction.
    struct Sender: Hashable {
        let id: TransactionID
        let recovering: String?
    }

    struct Message: Hashable {
        let command: TwoPhaseCommand
        let shard: String
        let sender: Sender
    }

    enum Event: CustomStringConvertible {
        case apply(Message)
        case recover(Sender)

        var description: String {
            switch self {
            case .apply(let message): "\(message.shard) applies \("\(message.command)".prefix { $0 != "(" }) of \(message.sender.id)"
            case .recover(let sender): "\(sender.recovering ?? "") begins to recover \(sender.id)"
            }
        }
    }

    private static let names: [String] = ["a", "b"]
    private static let ids: [TransactionID] = [1, 2].map { TransactionID(number: $0, coordinator: $0) }

    private var shards: [String: CommitShard] = Dictionary(uniqueKeysWithValues: names.map { ($0, CommitShard()) })
    private var network: Set<Message> = []
    private var votes: [Sender: VoteTally] = [:]
    /// The shards that have applied a sender's commit.
    private var told: [Sender: Set<String>] = [:]
    private var recoveriesLeft: Int

    init(recoveries: Int) {
        recoveriesLeft = recoveries
        for id in Self.ids {
            let sender = Sender(id: id, recovering: nil)
            votes[sender] = VoteTally(on: id, of: Self.names)
            let append = Append(key: CommitShard.key, value: [UInt8(id.number)])
            let part = Transaction(conditions: [], commands: [.mutation(.write(append))])
            send(.prepare(PrepareRequest(id: id, participants: Self.names, mayWait: false, transaction: part)), from: sender)
        }
    }

    private mutating func send(_ command: TwoPhaseCommand, from sender: Sender) {
        for name in Self.names { network.insert(Message(command: command, shard: name, sender: sender)) }
    }

    /// The possible events, in an order that does not depend on hashing.
    var events: [Event] {
        let senders = Self.ids.flatMap { id in Self.names.map { Sender(id: id, recovering: $0) } }
        let recoveries = senders.filter { recoveriesLeft > 0 && votes[$0] == nil && part(of: $0)?.isUndecided == true }
        return network.sorted { "\($0)" < "\($1)" }.map(Event.apply) + recoveries.map(Event.recover)
    }

    private func part(of sender: Sender) -> OpenTransaction? { sender.recovering.flatMap { shards[$0]?.part(of: sender.id) } }

    mutating func carryOut(_ event: Event) throws {
        switch event {
        case .recover(let sender):
            recoveriesLeft -= 1
            votes[sender] = VoteTally(on: sender.id, of: Self.names)
            votes[sender]?.add(.prepared(slot: CommitShard.slot, outcomes: nil), of: sender.recovering ?? "")
            for name in Self.names where name != sender.recovering {
                network.insert(Message(command: .ask(sender.id), shard: name, sender: sender))
            }
        case .apply(let message):
            network.remove(message)
            if let outcome = try shards[message.shard]?.apply(message.command) { answer(message, outcome) }
        }
    }

    private mutating func answer(_ message: Message, _ outcome: Outcome) {
        let sender = message.sender
        switch message.command {
        case .prepare, .ask:
            guard votes[sender]?.decision == nil else { return }
            votes[sender]?.add(Vote(outcome), of: message.shard)
            if let decision = votes[sender]?.decision { send(decision, from: sender) }
        case .commit:
            told[sender, default: []].insert(message.shard)
            if told[sender]?.count == Self.names.count { send(.forget([sender.id]), from: sender) }
        case .lock, .abort, .stall, .forget: break
        }
    }

    func check() throws {
        let values = Self.names.map { shards[$0]?.value ?? [] }
        guard values[0].starts(with: values[1]) || values[1].starts(with: values[0]) else {
            throw Violation(property: "the shards have the transactions in two orders: \(values)")
        }
        for id in Self.ids {
            let isAcknowledged: Bool = if case .commit? = votes[Sender(id: id, recovering: nil)]?.decision { true } else { false }
            let isApplied = values.map { $0.contains(UInt8(id.number)) }
            if case .abort? = votes[Sender(id: id, recovering: nil)]?.decision, isApplied.contains(true) {
                throw Violation(property: "\(id) has happened, and its client was told that it has not")
            }
            guard isAcknowledged || isApplied.contains(true) else { continue }
            for (name, isThere) in zip(Self.names, isApplied) where !isThere {
                guard shards[name]?.part(of: id)?.isUndecided == true, shards[name]?.isLocked == true else {
                    throw Violation(property: "\(id) has happened, and a client of \(name) can miss it")
                }
            }
        }
    }
}
