package import DecreeCommands

/// The commands of a log entry that had no effect: they failed, their condition did not hold, or the entry is a duplicate.
package enum RefusedCommands: Hashable, Sendable {
    case all
    /// Only the transaction's commands at these positions had no effect. The positions are in ascending order.
    case commands([Int])

    /// Limits how many positions a table records for one entry.
    private static let positionsMax = 100

    /// Finds the refused commands from a mutation's outcome. Returns nil if there are none, or if the mutation is deferred.
    init?(of mutation: Mutation, _ outcome: Outcome) {
        let outcomes: [Outcome]
        switch outcome {
        case .transaction(let all?):
            if case .twoPhase(.prepare) = mutation, case .prepared(_, let voted?) = Vote(outcome) {
                outcomes = voted
            } else {
                outcomes = all
            }
        default:
            guard outcome.isRefusal else { return nil }
            self = .all
            return
        }
        let positions = outcomes.indices.filter { outcomes[$0].isRefusal }
        guard !positions.isEmpty else { return nil }
        self = .commands(Array(positions.prefix(Self.positionsMax)))
    }

    package func includes(_ position: Int) -> Bool {
        switch self {
        case .all: true
        case .commands(let positions): positions.contains(position)
        }
    }
}

extension Outcome {
    /// Whether the command with this outcome had no effect.
    package var isRefusal: Bool {
        switch self {
        case .failed(.deferred): false
        case .failed, .transaction(nil), .set(isApplied: false, previous: _): true
        default: false
        }
    }
}
