import DecreePaxos

/// A message in flight between two nodes.
enum Packet: Hashable {
    case group(Envelope)
    case node(NodeMessage, from: NodeID, to: NodeID)

    var envelope: Envelope? { if case .group(let envelope) = self { envelope } else { nil } }

    var isGroupHeartbeat: Bool { if case .heartbeat? = envelope?.message { true } else { false } }

    /// The receiver's index in the scenario.
    var receiver: Int {
        switch self {
        case .group(let envelope): Int(envelope.to.node.rawValue) - 1
        case .node(_, _, let node): Int(node.rawValue) - 1
        }
    }

    var senderText: String {
        switch self {
        case .group(let envelope):
            "\(envelope.from.node)" + (envelope.from.boot.rawValue > 1 ? " (boot \(envelope.from.boot.rawValue))" : "")
        case .node(_, let node, _): "\(node)"
        }
    }

    var text: String {
        switch self {
        case .group(let envelope): envelope.message.text
        case .node(.heartbeat(let message), _, _):
            "node heartbeat(sent at \(message.sentAt.instant.nanoseconds / Scenario.unit)"
                + (message.readGrants == nil ? ")" : ", with a read lease)")
        case .node(.reply(let message), _, _):
            "node heartbeat reply(\(message.groups.contains(0) ? "granted" : "not granted"), "
                + "of \(message.sentAt.instant.nanoseconds / Scenario.unit))"
        case .node(.round(.request(let round, _)), _, _): "round \(round.number)"
        case .node(.round(.reply(let round, let votes)), _, _):
            "reply to round \(round.number)(\(votes.first?.vote.map { "for \($0.ballot)" } ?? "no vote"))"
        }
    }
}
