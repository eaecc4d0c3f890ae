import DecreeHashing
import DecreePaxos
import DecreeSharding

/// The cluster as it is presented to one client: one node as its primary, and the other nodes as replicas.
struct ClientTopology {
    struct Member {
        let node: NodeDescription
        let serves: Bool
        /// Whether this node or one of its peers can reach the member.
        let isAlive: Bool
        fileprivate let cluster: String
        /// The host to report in place of a wildcard such as 0.0.0.0, which would send the client to its own machine.
        fileprivate let knownHost: String

        var id: String { String(decoding: SHA1.hexadecimal(Array("\(cluster) \(node.name)".utf8)), as: UTF8.self) }
        var client: Address { usable(node.client) }
        var sentinel: Address { usable(node.sentinel ?? node.client) }

        private func usable(_ address: Address) -> Address { address.isWildcard ? Address(host: knownHost, port: address.port) : address }
    }

    private let view: SentinelView
    private let assignment: PrimaryAssignment?
    /// The local IP address on which this node accepted the client's connection.
    private let localHost: String

    init(_ view: SentinelView, _ assignment: PrimaryAssignment?, for client: ClientState) {
        self.view = view
        self.assignment = assignment
        localHost = Address.host(of: client.localAddress)
    }

    var cluster: String { view.cluster }
    var epoch: UInt32 { assignment?.epoch ?? 0 }
    /// Whether a primary has been assigned to the client's host, which happens when the host first asks for one.
    var isAssigned: Bool { assignment != nil }
    var own: Member { member(view.own) }
    var primary: Member { member(view.primary(for: assignment)) }
    /// All nodes except the primary, including those that do not serve. Those in the primary's datacenter come first.
    var replicas: [Member] { members(beside: primary.node) }

    func members(beside node: NodeDescription) -> [Member] { view.nodes.ordered(near: node).filter { $0.id != node.id }.map(member) }

    func member(_ node: NodeDescription) -> Member {
        let serves: Bool = view.serving.contains(node.id)
        return Member(
            node: node, serves: serves, isAlive: serves || view.reached.contains(node.id), cluster: view.cluster,
            knownHost: view.nodes.count == 1 || node.peer.isLocal ? localHost : node.peer.host)
    }
}

extension SentinelView {
    /// Returns the name by which all nodes identify the client's machine. A loopback address would mean a different machine at each node,
    /// so it is replaced by this node's own host.
    func host(of client: ClientState) -> String {
        let host: String = Address.host(of: client.remoteAddress)
        guard host == "127.0.0.1" || host == "::1" else { return host.contains(":") ? "[\(host)]" : host }
        return own.peer.isLocal ? "127.0.0.1" : own.peer.host
    }
}

extension Address {
    fileprivate var isWildcard: Bool { host.allSatisfy { "0.:".contains($0) } }
    fileprivate var isLocal: Bool { isWildcard || host.hasPrefix("127.") || host == "::1" || host == "localhost" }

    /// Returns the host of an address in the form `host:port`. A Unix socket counts as loopback.
    fileprivate static func host(of text: String) -> String {
        (try? Address(text: text)).map { String($0.host.trimmingPrefix("::ffff:")) } ?? "127.0.0.1"
    }
}
