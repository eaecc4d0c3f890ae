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
        next.isInForce = isInForce || 2 * all.count(where: next.nodes.contains) > all.count
        return next
    }

    /// The record once the operator has opened `node` on purpose. The nodes that are still protected do not put it into force again.
    package func releasing(_ node: String) -> ClusterProtection {
        var next = self
        next.nodes.removeAll { $0 == node }
        next.isInForce = false
        return next
    }
}
