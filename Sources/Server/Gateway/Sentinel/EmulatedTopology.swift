import DecreeHashing
import DecreePaxos
import DecreeSharding

/// The cluster as the Sentinel and Redis Cluster emulations present it to one client: one node as its primary, and the other nodes as
/// replicas.
struct EmulatedTopology {
    struct Member {
        let node: NodeDescription
        let canServeClients: Bool
        /// Whether the node seems to be running: this node reaches it, or a peer reports that it serves clients.
        let isAlive: Bool
        fileprivate let clusterName: String
        /// The host to report in place of a wildcard such as 0.0.0.0, which would send the client to its own machine.
        fileprivate let substituteForWildcardHost: String

        var id: String { String(decoding: SHA1.hexDigest(Array("\(clusterName) \(node.name)".utf8)), as: UTF8.self) }
        var clientAddress: Address { replacingWildcardHost(node.client) }
        var sentinelAddress: Address { replacingWildcardHost(node.sentinel ?? node.client) }

        private func replacingWildcardHost(_ address: Address) -> Address {
            address.isWildcard ? Address(host: substituteForWildcardHost, port: address.port) : address
        }
    }

    private let clusterView: SentinelClusterView
    private let primaryAssignment: PrimaryAssignment?
    /// The local IP address on which this node accepted the client's connection.
    private let connectionLocalIPAddress: String

    init(_ view: SentinelClusterView, _ assignment: PrimaryAssignment?, for client: ClientState) {
        self.clusterView = view
        self.primaryAssignment = assignment
        connectionLocalIPAddress = Address.host(of: client.localAddress)
    }

    var clusterName: String { clusterView.clusterName }
    var primaryAssignmentEpoch: UInt32 { primaryAssignment?.epoch ?? 0 }
    /// Whether a primary has been assigned to the client's machine. That happens when a client on that machine first asks for one.
    var hasAssignedPrimary: Bool { primaryAssignment != nil }
    var memberForThisNode: Member { member(clusterView.ownNode) }
    var primary: Member { member(clusterView.primary(for: primaryAssignment)) }
    /// All nodes except the client's primary, including those that are down. Those in the primary's datacenter come first.
    var replicas: [Member] { members(except: primary.node) }

    func members(except node: NodeDescription) -> [Member] {
        clusterView.nodes.sortedNearestFirst(from: node).filter { $0.id != node.id }.map(member)
    }

    func member(_ node: NodeDescription) -> Member {
        let serves = clusterView.servingNodes.contains(node.id)
        return Member(
            node: node, canServeClients: serves, isAlive: serves || clusterView.reachablePeers.contains(node.id),
            clusterName: clusterView.clusterName,
            substituteForWildcardHost: clusterView.nodes.count == 1 || node.peer.isLoopbackOrWildcard
                ? connectionLocalIPAddress : node.peer.host)
    }
}

extension SentinelClusterView {
    /// Returns the name by which all nodes identify the client's machine. A loopback address would mean a different machine at each node,
    /// so it is replaced by this node's own host.
    func clientHostAddress(of client: ClientState) -> String {
        let host = Address.host(of: client.remoteAddress)
        guard host == "127.0.0.1" || host == "::1" else { return host.contains(":") ? "[\(host)]" : host }
        return ownNode.peer.isLoopbackOrWildcard ? "127.0.0.1" : ownNode.peer.host
    }
}

extension Address {
    fileprivate var isWildcard: Bool { host.allSatisfy { "0.:".contains($0) } }
    fileprivate var isLoopbackOrWildcard: Bool { isWildcard || host.hasPrefix("127.") || host == "::1" || host == "localhost" }

    /// Returns the host part of `text`, which has the form `host:port`. For the path of a Unix socket, returns `127.0.0.1`.
    fileprivate static func host(of text: String) -> String {
        (try? Address(text: text)).map { String($0.host.trimmingPrefix("::ffff:")) } ?? "127.0.0.1"
    }
}
