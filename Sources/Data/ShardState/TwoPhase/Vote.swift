package import DecreeCommands

/// A participant's answer to `lock`, `prepare` or `ask`.
package enum Vote: Hashable, Sendable {
    case locked
    /// The participant commits if all others prepared too. If `outcomes` is nil, they come with the commit.
    case prepared(slot: UInt64, outcomes: [Outcome]?)
    /// The participant refuses this transaction, and any with a number up to `floor`. A new attempt may succeed.
    case outdated(floor: UInt64)
    /// Any other refusal. It is final, since a session applies a command only once.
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

/// Tallies votes, for a coordinator or a recovering leader. A transaction commits if and only if every participant prepared it.
package struct VoteTally: Hashable, Sendable {
    private let id: TransactionID
    private let participants: [String]
    private var slots: [String: UInt64] = [:]
    private var isRefused: Bool = false

    package init(on id: TransactionID, of participants: [String]) {
        self.id = id
        self.participants = participants
    }

    /// Records a vote. A missing answer never counts as a vote, however late it is.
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
