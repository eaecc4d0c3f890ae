import DecreeHashing
import DecreeRESP
import DecreeSharding

/// Formats the replies to `CLUSTER SLOTS` and its relatives for one client. They show one shard with all hash slots, at the client's
/// primary.
///
/// The other nodes are listed as replicas. Libraries replace their seed addresses with the listed ones, and would otherwise have no node to
/// ask when the primary dies.
struct SlotMap {
    private typealias Member = EmulatedTopology.Member

    let topology: EmulatedTopology
    let clientPortOffersTLS: Bool

    private static let fullSlotRange: [Reply] = [.integer(0), .integer(Int64(HashSlot.count - 1))]

    var emulatedShardID: String { String(decoding: SHA1.hexDigest(Array(topology.clusterName.utf8)), as: UTF8.self) }

    var clusterSlotsReply: Reply {
        let nodes: [Reply] = members.filter(isReportedOnline).map { member -> Reply in
            .array([.text(member.clientAddress.host), .integer(Int64(member.clientAddress.port)), .text(member.id), .map([])])
        }
        return .array([.array(Self.fullSlotRange + nodes)])
    }

    var clusterShardsReply: Reply {
        let nodes: [Reply] = members.map { member -> Reply in
            var fields: [(String, Reply)] = [("id", .text(member.id)), ("port", .integer(Int64(member.clientAddress.port)))]
            // Over TLS, the valkey-swift library reads the port only from `tls-port`.
            if clientPortOffersTLS { fields.append(("tls-port", .integer(Int64(member.clientAddress.port)))) }
            fields += [("ip", .text(member.clientAddress.host)), ("endpoint", .text(member.clientAddress.host))]
            fields.append(("role", .text(isPrimary(member) ? "master" : "replica")))
            // Report a nonzero offset, because the Lettuce library does not read from a replica whose offset is 0.
            fields.append(("replication-offset", .integer(1)))
            fields.append(("health", .text(isReportedOnline(member) ? "online" : "fail")))
            return .map(fields.flatMap { [.text($0), $1] })
        }
        return .array([.map([.text("slots"), .array(Self.fullSlotRange), .text("nodes"), .array(nodes)])])
    }

    var clusterNodesText: String { members.map { clusterNodesLine(of: $0) + "\n" }.joined() }

    /// Returns the reply to `CLUSTER REPLICAS` for the node with this id.
    func clusterReplicasReply(of id: String) -> Reply {
        guard let member = members.first(where: { $0.id == id }) else { return .error("ERR Unknown node \(id)") }
        guard isPrimary(member) else { return .error("ERR The specified node is not a master") }
        return .array(topology.replicas.map { .text(clusterNodesLine(of: $0)) })
    }

    var clusterInfoText: String {
        let serves = topology.memberForThisNode.canServeClients
        let servedCount = serves ? HashSlot.count : 0
        let numbers: [(String, Int)] = [
            ("slots_assigned", HashSlot.count), ("slots_ok", servedCount), ("slots_pfail", 0), ("slots_fail", HashSlot.count - servedCount),
            ("known_nodes", members.count), ("size", 1), ("current_epoch", reportedConfigEpoch), ("my_epoch", reportedConfigEpoch),
            ("stats_messages_sent", 0), ("stats_messages_received", 0),
        ]
        return "cluster_state:\(serves ? "ok" : "fail")\r\n" + numbers.map { "cluster_\($0):\($1)\r\n" }.joined()
    }

    /// Returns the `MOVED` error that redirects a command on this key to the client's primary.
    func movedRedirectError(_ key: [UInt8]) -> Reply { .error("MOVED \(HashSlot.of(key)) \(endpoint(of: topology.primary))") }

    private var members: [Member] { [topology.primary] + topology.replicas }
    private var reportedConfigEpoch: Int { Int(topology.primaryAssignmentEpoch) + 1 }

    private func isPrimary(_ member: Member) -> Bool { member.node == topology.primary.node }

    /// Whether to report the node as online. The client's primary always is, even if it seems to be down. Without a majority, that primary
    /// is this node's best guess at a working node, and the client would not try it if it were marked as failed.
    private func isReportedOnline(_ member: Member) -> Bool { member.canServeClients || isPrimary(member) }

    /// Returns `host:port`. An IPv6 host gets no brackets, because Redis writes none.
    private func endpoint(of member: Member) -> String { "\(member.clientAddress.host):\(member.clientAddress.port)" }

    private func clusterNodesLine(of member: Member) -> String {
        let isOwn = member.node == topology.memberForThisNode.node
        var flags = isOwn ? ["myself"] : []
        flags.append(isPrimary(member) ? "master" : "slave")
        if !isReportedOnline(member) { flags.append("fail") }
        var words = [member.id, "\(endpoint(of: member))@\(member.node.peer.port)", flags.joined(separator: ",")]
        words.append(isPrimary(member) ? "-" : topology.primary.id)
        // The two zeros are the fields `ping-sent` and `pong-recv` of the node's line in `CLUSTER NODES`.
        words.append("0 0 \(reportedConfigEpoch)")
        words.append(isOwn || isReportedOnline(member) ? "connected" : "disconnected")
        if isPrimary(member) { words.append("0-\(HashSlot.count - 1)") }
        return words.joined(separator: " ")
    }
}
