import DecreeHashing
import DecreePaxos
import DecreeSharding

/// The cluster as one client is shown it: a primary, and the other nodes as its replicas.
struct ClientTopology {
    struct Member {
        let node: NodeDescription
        let serves: Bool
        /// Whether this node or one of its peers hears it.
        let isAlive: Bool
        fileprivate let cluster: String
        /// Stands in for a host such as 0.0.0.0, which would send the client to its own machine.
        fileprivate let knownHost: String

        var id: String { String(decoding: SHA1.hexadecimal(Array("\(cluster) \(node.name)".utf8)), as: UTF8.self) }
        var client: Address { usable(node.client) }
        var sentinel: Address { usable(node.sentinel ?? node.client) }

        private func usable(_ address: Address) -> Address { address.isWildcard ? Address(host: knownHost, port: address.port) : address }
    }

    private let view: SentinelView
    private let assignment: PrimaryAssignment?
    /// The host at which the client's connection has arrived.
    private let localHost: String

    init(_ view: SentinelView, _ assignment: PrimaryAssignment?, for client: ClientState) {
        self.view = view
        self.assignment = assignment
        localHost = Address.host(of: client.localAddress)
    }

    var cluster: String { view.cluster }
    var epoch: UInt32 { assignment?.epoch ?? 0 }
    /// Whether the host has asked for a primary, and got one.
    var isAssigned: Bool { assignment != nil }
    var own: Member { member(view.own) }
    var primary: Member { member(view.primary(for: assignment)) }
    /// Includes those that do not serve. The primary's datacenter comes first.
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
    /// The name by which all nodes know a client's machine. Loopback means another machine at each node.
    func host(of client: ClientState) -> String {
        let host: String = Address.host(of: client.remoteAddress)
        guard host == "127.0.0.1" || host == "::1" else { return host.contains(":") ? "[\(host)]" : host }
        return own.peer.isLocal ? "127.0.0.1" : own.peer.host
    }
}

extension Address {
    fileprivate var isWildcard: Bool { host.allSatisfy { "0.:".contains($0) } }
    fileprivate var isLocal: Bool { isWildcard || host.hasPrefix("127.") || host == "::1" || host == "localhost" }

    /// The host of one end of a connection. A Unix socket counts as loopback.
    fileprivate static func host(of text: String) -> String {
        (try? Address(text: text)).map { String($0.host.trimmingPrefix("::ffff:")) } ?? "127.0.0.1"
    }
}
