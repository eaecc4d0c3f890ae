import DecreePaxos
import DecreeShardState
import DecreeVirtualWorld

/// A message after which a crash and quick restart of its sender is most dangerous.
enum FatalMessage: String, CaseIterable {
    case prepare, promise, accept, accepted, handover, grant
    case voteGranted = "vote granted"
    /// A ballot is refused only because of a lease.
    case refusalForLease = "refusal for a lease"
    /// Messages of a snapshot transfer: one from the node that reads the snapshot, one from the node that stores it.
    case snapshotChunk = "piece of a snapshot"
    case snapshotWanted = "request for a snapshot"

    init?(_ message: Message) {
        switch message {
        case .prepare: self = .prepare
        case .promise: self = .promise
        case .accept: self = .accept
        case .accepted: self = .accepted
        case .handover: self = .handover
        case .heartbeatReply: self = .grant
        case .preVoteReply(let message) where message.isGranted: self = .voteGranted
        case .rejection(let message) where message.promised < message.ballot: self = .refusalForLease
        default: return nil
        }
    }

    init?(_ message: ServiceMessage) {
        switch message {
        case .snapshotChunk: self = .snapshotChunk
        case .snapshotWanted: self = .snapshotWanted
        case .propose, .outcome, .refused, .query, .answer, .queryRefused, .answerTooLarge, .tableHash, .rowsHashWanted, .rowsHash,
            .snapshotUnavailable, .snapshotInProgress, .noReplica, .replicaIsOpening, .leads, .waiting, .level, .changesWanted, .changes:
            return nil
        }
    }
}

extension FaultSchedule {
    func strikeProcess(_ kind: FaultKind, _ node: SimulatedNode) {
        switch kind {
        case .powerLossEverywhere: for node in simulation.nodes { stop(node, power: true, for: 1...500) }
        case .pause:
            node.process?.pause()
            later(5...900) { node.process?.resume() }
        case .killAtMessage:
            for _ in 0..<3 { fatalMessages.append(simulation.faultRandom.pick(FatalMessage.allCases)) }
        default: stop(node, power: kind == .powerLoss, for: 1...1_500)
        }
    }

    /// Called for each message that a node has sent, or is about to send.
    func sent(_ message: Message, by node: SimulatedNode, shard ordinal: Int) {
        guard !isOver else { return }
        advanceContest(message, by: node, shard: ordinal)
        if !fatalMessages.isEmpty, let fatal = FatalMessage(message) { sent(fatal, by: node) }
    }

    func sent(_ message: ServiceMessage, by node: SimulatedNode) {
        guard !isOver, !fatalMessages.isEmpty, let fatal = FatalMessage(message) else { return }
        sent(fatal, by: node)
    }

    private func sent(_ message: FatalMessage, by node: SimulatedNode) {
        guard let index = fatalMessages.firstIndex(of: message) else { return }
        fatalMessages.remove(at: index)
        simulation.count("killed at: \(message.rawValue)")
        restart(node)
    }
}
