import DecreeClusterFile
import DecreeNode
import DecreeSharding
import DecreeStatus

/// The cluster file that `decree serve` writes for a single node, and its changes at later starts.
enum SingleNodeFile {
    static let client = Address(host: "127.0.0.1", port: 6379)
    /// The peer port's offset from the client port. It is the same as that of Redis Cluster's bus port.
    static let peerPortOffset: Int = 10_000

    /// The initial cluster file. The peer port requires no password, so it stays on loopback.
    static func initialFile(of node: LocalNode) throws(ExitFailure) -> ParsedFile {
        let text: String = """
            cluster: decree
            nodes:
              \(node.name): { datacenter: Datacenter1, peer: \(client.host):\(client.port + peerPortOffset), client: \(client) }
            shards:
              shard1: { keys: "*" }

            """
        return try ParsedFile(text: text, name: node.configurationPath)
    }

    /// Whether the command-line options may still rewrite the cluster file. False once an operator has added nodes, or peer addresses.
    static func isManagedByOptions(_ cluster: ClusterDescription) -> Bool {
        cluster.nodes.count == 1 && cluster.nodes.allSatisfy { $0.peer.host == client.host && $0.listen == nil }
    }

    static func hasGeneratedUsers(_ cluster: ClusterDescription) -> Bool {
        if case .text(Secret.users, _)? = cluster.users { true } else { false }
    }

    /// Returns a single node's cluster file with `settings` applied. It keeps an operator's own users. `path` is used in error messages.
    static func updatedFile(_ former: ParsedFile, by settings: SingleNodeSettings, path: String) throws(ExitFailure) -> ParsedFile {
        let file = try ParsedFile(text: text(of: former, with: settings.login), name: path)
        let node = file.cluster.nodes[0]
        let client = Address(host: settings.host ?? node.client.host, port: settings.port ?? node.client.port)
        let peer: Address =
            client.port == node.client.port ? node.peer : Address(host: node.peer.host, port: client.port + peerPortOffset)
        func address(_ former: Address?, port: Int?) -> Address? {
            guard let port = port ?? former?.port, port != 0 else { return nil }
            return Address(host: former.flatMap { $0.host == node.client.host ? nil : $0.host } ?? client.host, port: port)
        }
        let http = address(node.http, port: settings.httpPort)
        let sentinel = address(node.sentinel, port: settings.sentinelPort)
        let socket = try settings.socket(after: node.socket)
        var rows = file.rows
        if let mode = settings.clusterMode, mode != file.cluster.settings.clusterMode {
            rows.set("settings/cluster-mode", to: mode == .standalone ? nil : mode.rawValue)
        }
        if client != node.client || http != node.http || sentinel != node.sentinel || socket != node.socket {
            if let port = sentinel?.port, [client.port, peer.port, http?.port].contains(port) {
                throw .usage("the Sentinel port \(port) is also that of clients, peers or HTTP: choose another one with --sentinel-port")
            }
            if let httpPort = http?.port, httpPort == client.port || httpPort == peer.port {
                throw .usage("the HTTP port \(httpPort) is also that of clients or peers: choose another one with --http-port")
            }
            let all: [(name: String, value: String?)] = [
                ("datacenter", node.datacenter), ("peer", peer.description), ("client", client.description), ("http", http?.description),
                ("sentinel", sentinel?.description), ("socket", socket?.path), ("socket-mode", socket?.octalMode),
            ]
            let fields = all.compactMap { name, value in value.map { "\(name): \(JSONText.of($0))" } }
            rows.set("nodes/\(node.name)", to: "{ \(fields.joined(separator: ", ")) }")
        }
        let isChanged = http != node.http || file.text != former.text
        if isChanged, let http, !PortCheck.isLoopback(http), rows.values["settings/monitoring"] == nil {
            rows.set("settings/monitoring", to: "users")
        }
        return try file.with(rows, name: path)
    }

    private static func text(of file: ParsedFile, with login: SingleNodeSettings.Login?) -> String {
        if login == .password, file.cluster.users == nil {
            return file.text + (file.text.last?.isNewline == true ? "" : "\n") + Secret.defaultUsersYAML
        }
        guard login == .open, hasGeneratedUsers(file.cluster) else { return file.text }
        let lines = file.text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        let before = lines.prefix { !$0.hasPrefix("users:") }
        let after = lines.dropFirst(before.count + 1).drop { $0.hasPrefix(" ") }
        return (before + after).joined(separator: "\n")
    }
}
