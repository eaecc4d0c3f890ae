import DecreeSharding

/// Checks which of a cluster's ports other machines can reach. A node's advertised and listening addresses both count, since traffic may be
/// forwarded from one to the other. These checks may do DNS lookups.
extension ClusterDescription {
    var needsClientCertificates: Bool { encryption.map { $0.clientsNeedCertificates && !$0.acceptsPlaintext } ?? false }

    private var authenticatesPeers: Bool { encryption?.acceptsPlaintext == false }

    /// The first non-loopback address that requires no certificate. The HTTP port serves no keys, so it does not count.
    var exposedAddress: Address? {
        guard !needsClientCertificates else { return nil }
        return Self.firstNonLoopbackAddress(of: nodes) { [$0.client, $0.sentinel, authenticatesPeers ? nil : $0.peer].compactMap(\.self) }
    }

    /// The warning that other machines can act as a peer of one of these nodes. Nil if they can't.
    func unauthenticatedPeerWarning(of nodes: [NodeDescription]) -> String? {
        guard !authenticatesPeers, let address = Self.firstNonLoopbackAddress(of: nodes, { [$0.peer] }) else { return nil }
        let advice = encryption == nil ? "add tls: to the cluster file" : "take 'plain: accept' out of tls:"
        return "peers are not authenticated, so everybody who reaches \(address) can read and write without a password: \(advice), "
            + "or let only the nodes reach that port"
    }

    private static func firstNonLoopbackAddress(of nodes: [NodeDescription], _ addresses: (NodeDescription) -> [Address]) -> Address? {
        let all = nodes.flatMap { node in addresses(node).flatMap { node.listen == nil ? [$0] : [node.listenAddress(for: $0), $0] } }
        return all.first { !PortCheck.isLoopback($0) }
    }
}
