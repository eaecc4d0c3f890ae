import DecreeCommands
import DecreeRESP
import DecreeSharding

/// The behaviour of the separate Sentinel port, on which a node acts only as a Sentinel and serves no data.
enum SentinelPortCommands {
    private static let allowedCommands: Set<Substring> = [
        "auth", "client", "command", "hello", "info", "ping", "psubscribe", "punsubscribe", "quit", "reset", "role", "sentinel",
        "subscribe",
        "unsubscribe",
    ]

    /// Returns nil if the command may run on the Sentinel port. Otherwise returns what to do instead: send an error, or disconnect.
    static func refusalIfUnsupportedOrCutOff(for command: CommandSpecification, _ gateway: Gateway) -> Action? {
        let name = command.name.prefix { $0 != "|" }
        guard allowedCommands.contains(name) else {
            return .error("ERR unknown command '\(name)' at a Sentinel: send it to the client port, \(gateway.clientPortAddress.port)")
        }
        // Close the connection if this node has lost the majority, since it could only guess the primary. An error or an empty reply would
        // not do, because some libraries would then not try their next Sentinel.
        return gateway.options.sentinel?.isCutOffFromServingNodes == true && name != "auth" && command.name != "sentinel|ckquorum"
            ? .closeWithoutReply : nil
    }

    static func roleReply(_ gateway: Gateway) -> Reply {
        .array([.text("sentinel"), .array([.text(gateway.options.sentinel?.clusterName ?? "")])])
    }

    static func infoText(_ sections: Set<String>, _ client: ClientState, _ gateway: Gateway) -> String {
        guard let topology = gateway.sentinelEmulation.currentTopology(for: client) else { return "" }
        let count = topology.replicas.count
        let server: [String] = [
            "redis_version:\(Gateway.redisVersion)", "redis_mode:sentinel", "run_id:\(topology.memberForThisNode.id)",
            "tcp_port:\(topology.memberForThisNode.sentinelAddress.port)",
        ]
        let sentinel: [String] = [
            "sentinel_masters:1", "sentinel_tilt:0",
            "master0:name=\(topology.clusterName),status=ok,address=\(topology.primary.clientAddress),slaves=\(count),sentinels=\(count + 1)",
        ]
        let showsAll = sections.isEmpty || !sections.isDisjoint(with: ["default", "all", "everything"])
        var parts: [String] = []
        for (name, lines) in [("Server", server), ("Sentinel", sentinel)] where showsAll || sections.contains(name.lowercased()) {
            parts.append("# \(name)\r\n\(lines.joined(separator: "\r\n"))\r\n")
        }
        return parts.joined(separator: "\r\n")
    }
}
