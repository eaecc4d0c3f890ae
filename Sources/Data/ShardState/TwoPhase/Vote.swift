package import DecreeCommands

/// A participant's answer to `lock`, `prepare` or `ask`.
package enum Vote: Hashable, Sendable {
    case locked
    /// The participant has prepared, and commits if all others have too. If `outcomes` is nil, the commit will return them.
    case prepared(slot: UInt64, outcomes: [Outcome]?)
    /// The participant refuses this transaction, and all those numbered up to `floor`. A new attempt with a higher number may succeed.
    case outdated(floor: UInt64)
    /// The participant refuses for any other reason. That is final, since a resent request gets the same outcome from its session.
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
    private var preparedSlots: [String: UInt64] = [:]
    private var hasRefusal: Bool = false

    package init(on id: TransactionID, of participants: [String]) {
        self.id = id
        self.participants = participants
    }

    /// Records a shard's vote. There is no timeout: a shard that does not answer never counts as having refused.
    package mutating func add(_ vote: Vote, of shard: String) {
        if case .prepared(let slot, _) = vote { preparedSlots[shard] = slot } else { hasRefusal = true }
    }

    /// `commit` or `abort`; nil while votes are missing.
    package var decision: TwoPhaseCommand? {
        if hasRefusal { return .abort(id) }
        guard preparedSlots.count == participants.count else { return nil }
        return .commit(id, participants.map { PreparedSlot(shard: $0, slot: preparedSlots[$0] ?? 0) })
    }
}
