package import DecreeSharding
package import DecreeStatus
package import Synchronization

/// The routes and idle connections that `NodeRoutes` caches while a command runs. Thread-safe.
package final class RouteTable: Sendable {
    package struct Target: Hashable {
        package let name: String
        package let address: Address
    }

    /// The node that first answered at the endpoint. Behind a load balancer, others answer there too.
    package struct Entry {
        /// Where the node's advertised address leads from this machine.
        package enum AdvertisedDestination { case sameNode, nowhere, otherNode }

        package let endpoint: Address
        package let advertised: AdvertisedDestination
        package var identity: ClusterIdentity
        /// The node's latest report.
        package var status: StatusDocument
    }

    enum RouteKind { case direct, throughEndpoint }

    package struct Contents {
        /// The node at the endpoint. Nil if there is no endpoint, or it has not answered yet.
        var entry: Entry?
        /// The route that last reached each node.
        var routeByTarget: [Target: RouteKind] = [:]
        /// One idle connection for each node. It is kept for reuse, since opening a relayed connection takes up to eight round trips.
        var idleConnections: [Target: NodeClient] = [:]
    }

    package let contents = Mutex<Contents>(Contents())

    package var entry: Entry? { contents.withLock { $0.entry } }

    func route(to target: Target) -> RouteKind? { contents.withLock { $0.routeByTarget[target] } }

    func takeConnection(to target: Target) -> NodeClient? {
        contents.withLock { $0.idleConnections.removeValue(forKey: target) }.flatMap { $0.isConnected ? $0 : nil }
    }

    package func keepIdleConnection(_ client: NodeClient, to target: Target) { contents.withLock { $0.idleConnections[target] = client } }
}
