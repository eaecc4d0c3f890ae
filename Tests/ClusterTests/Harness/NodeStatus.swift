import DecreeRESP
import Foundation

/// The fields of `DECREE STATUS` that tests use.
struct NodeStatus: Decodable {
    struct Shard: Decodable {
        var name: String
        var role: String
        var waitingFor: [String]
        var leader: String?
        var chosenUpTo: UInt64
        var appliedUpTo: UInt64
        var compactedUpTo: UInt64?
        var featureLevel: Int?
        var tableHash: TableHash?
        var keyMoves: [KeyMove]?
        var olderCopy: String?
        var stoppedByDamage: String?
        var hasRoom: Bool?
        var holdsReadLease: Bool?
        var readLeaseHolders: [String]?
        var forwardedReadCount: Int?
        var incarnation: String?
        var isWitness: Bool?
        var members: [Member]?
        var isConfigurationPending: Bool?

        var hasReplica: Bool { role != "none" }
    }

    struct Member: Decodable {
        var incarnation: String
        var isVoter: Bool
    }

    struct KeyMove: Decodable {
        var shard: String
        var stage: String
        var copiedCount: Int
    }

    struct TableHash: Decodable, Hashable {
        var slot: UInt64
        var hash: String
    }

    struct Peer: Decodable {
        var node: String
        /// `udp`, `tcp` or `down`.
        var path: String
        var sentByDatagram: UInt64
        var sentByStream: UInt64
        var protocolVersion: Int?
    }

    struct Map: Decodable {
        var epoch: Int
        var replica: Shard?
    }

    struct Transport: Decodable {
        var reconnects: Int
    }

    var transport: Transport
    var uptimeSeconds: Int
    var map: Map?
    var node: String
    var version: String
    var shards: [Shard]
    var peers: [Peer]

    /// Whether each replica, and that of the map, is a current voter of a group with a leader.
    var votesEverywhere: Bool {
        guard let map = map?.replica else { return false }
        return (shards + [map]).allSatisfy { shard in
            shard.leader != nil && shard.role != "stranger" && shard.isConfigurationPending != true && shard.appliedUpTo == shard.chosenUpTo
                && shard.members?.contains { $0.incarnation == shard.incarnation && $0.isVoter } == true
        }
    }

    let processID: Int32

    func shard(_ name: String) -> Shard? { shards.first { $0.name == name } }

    static func ask(_ address: SocketAddress, seconds: Double = 2) -> NodeStatus? {
        guard let reply = try? RESPClient.ask(address, ["DECREE", "STATUS"], seconds: seconds), let text = reply.text else { return nil }
        return try? JSONDecoder().decode(NodeStatus.self, from: Data(text.utf8))
    }
}
