/// The map's record of whether the cluster keeps strangers out (docs/internals/access.md, "An outdated file").
///
/// A node is *protected* if its files deny something to a client without a password or a certificate.
package struct ClusterProtection: Codable, Hashable, Sendable {
    /// The names of the protected nodes, sorted.
    private var nodes: [String] = []
    /// While this is true, a node that is not protected refuses all clients.
    package private(set) var isInForce: Bool

    package init(isInForce: Bool) { self.isInForce = isInForce }

    /// The record once `node` is protected. It comes into force with a majority of `all`, so a rolling change that adds users takes no
    /// more than a minority out of service.
    package func adding(_ node: String, of all: [String]) -> ClusterProtection {
        guard !nodes.contains(node) else { return self }
        var next = self
        next.nodes = (nodes + [node]).sorted()
        next.isInForce = isInForce || next.hasMajority(of: all)
        return next
    }

    /// The record once `node` is no longer protected. Its file may be an outdated one, so the protection holds while a majority of `all`
    /// has it. The nodes that are still protected afterwards do not put it into force again.
    package func releasing(_ node: String, of all: [String]) -> ClusterProtection {
        var next = self
        next.nodes.removeAll { $0 == node }
        next.isInForce = isInForce && next.hasMajority(of: all)
        return next
    }

    private func hasMajority(of all: [String]) -> Bool { 2 * all.count(where: nodes.contains) > all.count }
}
