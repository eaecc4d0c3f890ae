/// The map's record of whether the cluster keeps unauthenticated clients out (docs/internals/access.md, "An outdated file").
///
/// A node is *protected* if its files deny something to a client that has no password or certificate.
package struct ClusterProtection: Codable, Hashable, Sendable {
    /// The names of the protected nodes, sorted.
    private var nodes: [String] = []
    /// While this is true, a node that is not protected refuses all clients.
    package private(set) var isInForce: Bool

    package init(isInForce: Bool) { self.isInForce = isInForce }

    /// Returns the record with `node` marked as protected. Protection comes into force once a majority of `all` is protected, so a rolling
    /// change that adds users takes at most a minority out of service.
    package func markingProtected(_ node: String, of all: [String]) -> ClusterProtection {
        guard !nodes.contains(node) else { return self }
        var next = self
        next.nodes = (nodes + [node]).sorted()
        next.isInForce = isInForce || next.hasMajority(of: all)
        return next
    }

    /// Returns the record with `node` marked as unprotected. That node's file may just be outdated, so protection stays in force while a
    /// majority of `all` is protected. Once protection is lifted, the nodes that are still protected do not bring it back.
    package func markingUnprotected(_ node: String, of all: [String]) -> ClusterProtection {
        var next = self
        next.nodes.removeAll { $0 == node }
        next.isInForce = isInForce && next.hasMajority(of: all)
        return next
    }

    private func hasMajority(of all: [String]) -> Bool { 2 * all.count(where: nodes.contains) > all.count }
}
