package import DecreeCommands

/// A participant's answer to `lock`, `prepare` or `ask`.
package enum Vote: Hashable, Sendable {
    case locked
    /// It commits if all others have prepared too. Without outcomes, those come with the commit.
    case prepared(slot: UInt64, outcomes: [Outcome]?)
    /// It prepares no transaction up to this number any more, nor this one. A new attempt may succeed.
    case outdated(floor: UInt64)
    /// Any other refusal. It is for good, since a session applies a command only once.
    case refused(Outcome)

    package static let conflict: Vote = .refused(.failed(.conflict))

    package init(_ outcome: Outcome) {
        switch outcome {
        case .done: self = .locked
        case .integer(let floor): self = .outdated(floor: UInt64(bitPattern: floor))
        case .integers(let slots) where slots.count == 1: self = .prepared(slot: UInt64(bitPattern: slots[0] ?? 0), outcomes: nil)
        case .transaction(let all?):
            guard case .integer(let slot)? = all.first else { fallthrough }
            self = .prepared(slot: UInt64(bitPattern: slot), outcomes: Array(all.dropFirst()))
        default: self = .refused(outcome)
        }
    }

    var outcome: Outcome {
        switch self {
        case .locked: .done
        case .outdated(let floor): .integer(Int64(bitPattern: floor))
        case .prepared(let slot, nil): .integers([Int64(bitPattern: slot)])
        case .prepared(let slot, let outcomes?): .transaction([.integer(Int64(bitPattern: slot))] + outcomes)
        case .refused(let outcome): outcome
        }
    }
}

/// The rule by which a coordinator decides, and a leader that recovers: a transaction commits exactly if every participant has prepared it.
package struct Votes: Hashable, Sendable {
    private let id: TransactionID
    private let participants: [String]
    private var slots: [String: UInt64] = [:]
    private var isRefused: Bool = false

    package init(on id: TransactionID, of participants: [String]) {
        self.id = id
        self.participants = participants
    }

    /// A missing answer is no vote, however long it has been missing.
    package mutating func add(_ vote: Vote, of shard: String) {
        if case .prepared(let slot, _) = vote { slots[shard] = slot } else { isRefused = true }
    }

    /// `commit` or `abort`; nil while votes are missing.
    package var decision: TwoPhaseCommand? {
        if isRefused { return .abort(id) }
        guard slots.count == participants.count else { return nil }
        return .commit(id, participants.map { PreparedSlot(shard: $0, slot: slots[$0] ?? 0) })
    }
}
