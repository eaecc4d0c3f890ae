import DecreeStorage
import DecreeClusterFile
import DecreeNode
import DecreeSharding
import Foundation

struct DemoLayout {
    let directory: String
    let cluster: ClusterDescription

    /// With `--distance`, nodes reach each other through a relay on this loopback address. That way they still share one cluster file, and
    /// `decree apply` works.
    static let relayHost: String = "127.0.0.2"

    var relayedPorts: [Int] { cluster.nodes.filter { $0.peer.host == Self.relayHost && $0.listen != nil }.map { Int($0.peer.port) } }
    var clusterFile: String { directory + "/cluster.yaml" }
    func dataPath(of node: NodeDescription) -> String { "\(directory)/\(node.name)" }
    func logPath(of node: NodeDescription) -> String { "\(directory)/\(node.name).log" }

    /// Uses the cluster file that exists, or writes a new one. A new one is written only after its ports have been found free, since the
    /// next attempt would have to use the same ports.
    init(directory: String, port: Int, isRelayed: Bool) throws(ExitFailure) {
        self.directory = directory
        let path = directory + "/cluster.yaml"
        let former: String? = if FileLookup.mayExist(path) { try ParsedFile(path: path).text } else { nil }
        let text = Self.rewritingPeerAddresses(former ?? Self.clusterText(port: port), isRelayed: isRelayed)
        cluster = try ParsedFile(text: text, name: path).cluster
        guard !isRelayed || relayedPorts.count == cluster.nodes.count else {
            throw ExitFailure.configuration("\(path) has nodes that the demo has not written: --distance needs another --data")
        }
        try checkFirstPortMatches(port, in: path)
        try checkPortsAreFree()
        guard text != former else { return }
        try OutputFile.makeDirectories(directory)
        try OutputFile.write(text, to: path)
    }

    private func checkFirstPortMatches(_ port: Int, in path: String) throws(ExitFailure) {
        let found = cluster.nodes[0].client.port
        guard found == port else {
            throw ExitFailure.configuration(
                "\(path) is there already, and its first client port is \(found): use --port \(found), or another --data")
        }
    }

    /// Throws if a port is in use. One clear error is better than three nodes that exit immediately.
    private func checkPortsAreFree() throws(ExitFailure) {
        for node in cluster.nodes {
            let addresses = [("client", node.client), ("peer", node.peer)] + (node.http.map { [("http", $0)] } ?? [])
            for (role, address) in addresses where !PortCheck.isFree(node.listenAddress(for: address)) {
                throw ExitFailure.unavailable(
                    "port \(address.port) (\(role) port of \(node.name)) is in use: is another demo running? Else choose others: --port 8001 --data OTHER"
                )
            }
        }
    }

    /// Switches the peer addresses to or from the relay, since the same directory may run with and without `--distance`.
    private static func rewritingPeerAddresses(_ text: String, isRelayed: Bool) -> String {
        isRelayed
            ? text.replacing(/peer: 127\.0\.0\.1:(\d+),/) { "peer: \(relayHost):\($0.1), listen: 127.0.0.1," }
            : text.replacing(/peer: 127\.0\.0\.2:(\d+), listen: 127\.0\.0\.1,/) { "peer: 127.0.0.1:\($0.1)," }
    }

    private static func clusterText(port: Int) -> String {
        let nodes = (0..<3).map { index in
            let addresses =
                "peer: 127.0.0.1:\(port + 100 + index), client: 127.0.0.1:\(port + index), http: 127.0.0.1:\(port + 200 + index)"
            return "  dc\(index + 1): { datacenter: Datacenter\(index + 1), \(addresses) }\n"
        }
        return """
            cluster: demo
            nodes:
            \(nodes.joined())shards:
              # The keys that sort before "b".
              shard1: { keys: "..b", leader: dc1 }
              # The keys from "b" on.
              shard2: { keys: "b..", leader: dc2 }

            """
    }
}
