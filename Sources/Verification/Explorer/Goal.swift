import DecreePaxos

/// A situation that a scenario must reach. Without goals, a change to the core could leave a scenario with nothing to check, and it would
/// still pass.
enum Goal: String, Sendable {
    case earlyChoice = "an early choice"
    case waitingRead = "a read that waits for an open slot"
    case holderRead = "a read at a holder"
    case roundRead = "a read that a round confirms"
    case quiescentRoundRead = "a read that a round confirms in a quiescent group"
    case admission = "a new read lease"
    case leaseAfterRestart = "a read lease after a restart"
    case nodeRenewal = "a read lease that the nodes renew"
    case excuse = "a choice without an excused holder"
    case newLeader = "a new leader"
    case newMembers = "new members"
    case floor = "the floor of the feature levels"

    func isReached(by turn: Turn, _ event: Event, from before: ReplicaState) -> Bool {
        let after = turn.state
        let follows = after.group.leads == nil
        let hasChosen = after.group.chosenUpTo > before.group.chosenUpTo
        switch self {
        case .earlyChoice: if case .mark? = turn.received?.envelope?.message { return hasChosen } else { return false }
        case .waitingRead: return after.read?.needs ?? .none > after.group.chosenUpTo
        case .holderRead: return follows && turn.served != nil
        case .roundRead: if case .node(.round, _, _)? = turn.received { return turn.served != nil } else { return false }
        case .quiescentRoundRead: return after.group.status.isQuiescent && Goal.roundRead.isReached(by: turn, event, from: before)
        case .admission: return follows && before.readsUntil == .zero && after.readsUntil > .zero
        case .leaseAfterRestart: return follows && after.restarts > 0 && after.readsUntil > .zero
        case .nodeRenewal: if case .node? = turn.received { return follows && after.readsUntil > before.readsUntil } else { return false }
        case .excuse: return event == .heartbeat && hasChosen && after.group.leaseHolders.count < before.group.leaseHolders.count
        case .newLeader: return after.group.isReadable && after.group.promised != before.group.status.ballotForReads
        case .newMembers: return after.group.configuration != before.group.configuration
        case .floor: return before.group.level < .floor && after.group.level == .floor
        }
    }
}

extension [Goal] {
    var text: String { map(\.rawValue).joined(separator: ", ") }
}
