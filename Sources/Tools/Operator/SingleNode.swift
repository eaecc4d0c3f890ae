package import ClusterFile
import Foundation
import Node
import Sharding

/// The cluster of `decree serve` without a cluster file: one node on this machine, with one shard for all keys. Its file lies in its directory.
package enum SingleNode {
    package static let name: String = "node1"
    package static let port: Int = 6379
    package static let directory: String = "decree-data"
    /// The peer port is that much above the client port, as the bus port of Redis Cluster is.
    package static let peerPortDistance: Int = 10_000

    /// Writes the file unless it is there. Returns the node's client address.
    package static func prepare(_ path: String, node: String, port: Int?) throws(ExitFailure) -> String {
        guard !FileManager.default.fileExists(atPath: path) else {
            let address: Address = try ClusterFile.clusterAndNode(at: path, named: node).1.client
            guard port ?? address.port == address.port else {
                throw .configuration("\(path) gives \(node) the port \(address.port): edit that file, or name another --data")
            }
            return address.description
        }
        let folder: String = (path as NSString).deletingLastPathComponent
        let others: [String] = ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).filter { $0 != "lost+found" }
        guard others.allSatisfy({ $0 == "cluster.yaml.part" }) else {
            throw .configuration(
                "\(folder) has files, and no cluster.yaml: name its cluster file with --config, or an empty directory with --data")
        }
        let client: Address = Address(host: "127.0.0.1", port: port ?? Self.port)
        let peer: Address = Address(host: client.host, port: client.port + peerPortDistance)
        // The next attempt would have to use the file's ports.
        for address in [client, peer] where !PortCheck.isFree(address) {
            throw .unavailable("port \(address.port) is in use, perhaps by Redis: choose another one with --port")
        }
        let text: String = """
            cluster: decree
            nodes:
              \(node): { datacenter: Datacenter1, peer: \(peer), client: \(client) }
            shards:
              shard1: { keys: "*" }

            """
        _ = try ParsedFile(text: text, name: path)
        try? FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        let file: OutputFile = try OutputFile(path)
        try file.write(Array(text.utf8))
        try file.finish()
        return client.description
    }

    /// Where commands look for a node: at the demo's first port, or at this one if only that is in use.
    package static var usualEndpoint: String {
        let demo: Address = Address(host: "127.0.0.1", port: 7001)
        let single: Address = Address(host: "127.0.0.1", port: port)
        return (PortCheck.isFree(demo) && !PortCheck.isFree(single) ? single : demo).description
    }
}
