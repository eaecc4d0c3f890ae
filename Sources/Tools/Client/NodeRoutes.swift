package import DecreeRESP
package import DecreeSharding
package import DecreeStatus
import Synchronization

/// Connects the operator's commands to a node: at its advertised address, or through the endpoint (`DECREE RELAY`).
///
/// The advertised address of the endpoint's own node shows whether this machine is inside the cluster's network. If so, a direct connection
/// is tried first. If not, advertised addresses may hang or lead to another cluster, so the endpoint is tried first.
package struct NodeRoutes: Sendable {
    package typealias Target = RouteTable.Target

    package struct Connection {
        package let client: NodeClient
        package let status: StatusDocument
        let route: RouteTable.RouteKind
    }

    package let access: NodeAccess
    package var replyBytesMax: Int = 16 << 20
    /// The timeout for a status request to an advertised address.
    package var seconds: Int = 1

    private var table: RouteTable { access.routes }
    /// The timeout for a request through the endpoint. It is longer, since a tunnel opens its own connection only after accepting ours.
    private var endpointTimeoutSeconds: Int { seconds + 2 }

    /// Returns the status of the node that now answers at the endpoint. From then on, all nodes can be reached through the endpoint.
    func connectToEndpoint(at endpoint: Address) throws(QueryError) -> StatusDocument {
        let status = try NodeClient(endpoint, access).status(seconds: endpointTimeoutSeconds)
        let identity = ClusterIdentity(status)
        if let known = table.entry, known.identity.mayBeSameCluster(as: identity),
            status.nodes.contains(where: { $0.name == known.status.node })
        {
            cacheEntryStatus(status)
            return status
        }
        let entry = RouteTable.Entry(
            endpoint: endpoint, advertised: probeAdvertisedAddress(status, at: endpoint), identity: identity, status: status)
        table.contents.withLock { $0 = RouteTable.Contents(entry: entry) }
        return status
    }

    /// Fetches the target's status. If no route reaches the target, the status may come from a different node or cluster.
    package func status(of target: Target) throws(QueryError) -> StatusDocument {
        if let kept = table.takeConnection(to: target) {
            do throws(QueryError) {
                let status = try kept.status(seconds: table.route(to: target) == .direct ? seconds : endpointTimeoutSeconds)
                table.keepIdleConnection(kept, to: target)
                cacheEntryStatus(status)
                return status
            } catch {
                guard error.kind != .timeout else { throw error }
            }
        }
        let connection = try connect(to: target)
        if isFromTarget(connection.status, target) { table.keepIdleConnection(connection.client, to: target) }
        return connection.status
    }

    package func ask(_ target: Target, _ words: [String], seconds: Int) throws(QueryError) -> Reply {
        let client: NodeClient
        if let kept = table.takeConnection(to: target) {
            client = kept
        } else {
            let connection = try connect(to: target)
            guard isFromTarget(connection.status, target) else { throw Self.wrongNodeError(connection.status, at: target.address) }
            client = connection.client
        }
        do throws(QueryError) {
            let reply = try client.ask(words, timeoutSeconds: seconds)
            table.keepIdleConnection(client, to: target)
            return reply
        } catch {
            if error.serverReplied { table.keepIdleConnection(client, to: target) }
            throw error
        }
    }

    /// Opens a new connection, which the caller owns.
    package func connect(to target: Target) throws(QueryError) -> Connection {
        let connection: Connection
        if let entry = table.entry {
            let route = table.route(to: target) ?? (entry.advertised == .sameNode ? .direct : .throughEndpoint)
            connection =
                if route == .direct { try connectPreferringDirect(target, entry) } else { try connectPreferringEndpoint(target, entry) }
        } else {
            connection = try direct(target)
        }
        guard isFromTarget(connection.status, target) else { return connection }
        table.contents.withLock { $0.routeByTarget[target] = connection.route }
        cacheEntryStatus(connection.status)
        return connection
    }

    // MARK: Choosing a route

    private func probeAdvertisedAddress(_ status: StatusDocument, at endpoint: Address) -> RouteTable.Entry.AdvertisedDestination {
        guard let own = status.nodes.first(where: { $0.name == status.node }), let address = try? Address(client: own.client) else {
            return .nowhere
        }
        guard address != endpoint else { return .sameNode }
        guard let found = try? direct(Target(name: own.name, address: address)).status else { return .nowhere }
        return found.isOfSameProcess(as: status) ? .sameNode : .otherNode
    }

    private func connectPreferringDirect(_ target: Target, _ entry: RouteTable.Entry) throws(QueryError) -> Connection {
        let found: Connection
        do throws(QueryError) { found = try direct(target) } catch let failure {
            // Do not try the relay if the node is known to be down, since that would cost a second timeout.
            let isDown: Bool =
                table.route(to: target) == .direct || entry.status.peers.contains { $0.node == target.name && $0.path == "down" }
            guard !isDown else { throw failure }
            do throws(QueryError) { return try throughEndpoint(target, entry) } catch {
                throw error.kind == .unreachableViaRelay ? failure : QueryError("\(failure); \(error)")
            }
        }
        guard !isFromTarget(found.status, target) else { return found }
        do throws(QueryError) { return try throughEndpoint(target, entry) } catch {
            guard error.kind != .unreachableViaRelay else { throw error }
            return found
        }
    }

    private func connectPreferringEndpoint(_ target: Target, _ entry: RouteTable.Entry) throws(QueryError) -> Connection {
        do throws(QueryError) { return try throughEndpoint(target, entry) } catch {
            guard entry.advertised != .otherNode, target.address != entry.endpoint,
                error.kind != .unreachableViaRelay || table.route(to: target) == nil, let found = try? direct(target),
                isFromTarget(found.status, target)
            else { throw error }
            return found
        }
    }

    private func direct(_ target: Target) throws(QueryError) -> Connection {
        let client = try NodeClient(target.address, access, replyBytesMax: replyBytesMax)
        return Connection(client: client, status: try client.status(seconds: seconds), route: .direct)
    }

    private func throughEndpoint(_ target: Target, _ entry: RouteTable.Entry) throws(QueryError) -> Connection {
        let client = try NodeClient(entry.endpoint, access, replyBytesMax: replyBytesMax)
        let first = try client.status(seconds: endpointTimeoutSeconds)
        guard entry.identity.mayBeSameCluster(as: ClusterIdentity(first)) else { throw Self.wrongNodeError(first, at: entry.endpoint) }
        guard first.node != target.name else { return Connection(client: client, status: first, route: .throughEndpoint) }
        do throws(QueryError) {
            try client.relay(to: target.name, access, seconds: endpointTimeoutSeconds)
            return Connection(client: client, status: try client.status(seconds: endpointTimeoutSeconds), route: .throughEndpoint)
        } catch {
            // Replace the endpoint's address in the error with the target's name. The endpoint has just answered, so it is not at fault.
            let reason: String =
                error.serverReplied
                ? String(error.reason.trimmingPrefix("UNAVAILABLE ")) : error.reason.replacing("\(entry.endpoint)", with: target.name)
            let isUnreachable = error.code == .unavailable || error.kind == .timeout
            throw QueryError("through \(first.node): \(reason)", isUnreachable ? .unreachableViaRelay : .disconnected)
        }
    }

    private func isFromTarget(_ status: StatusDocument, _ target: Target) -> Bool {
        status.node == target.name && table.entry?.identity.mayBeSameCluster(as: ClusterIdentity(status)) != false
    }

    private func cacheEntryStatus(_ status: StatusDocument) {
        table.contents.withLock { contents in
            guard contents.entry?.status.node == status.node else { return }
            contents.entry?.status = status
            contents.entry?.identity.addGeneses(from: ClusterIdentity(status))
        }
    }

    private static func wrongNodeError(_ found: StatusDocument, at address: Address) -> QueryError {
        QueryError("\(address) leads to another node or cluster now: \(found.node) of \(found.cluster)")
    }
}

extension NodeAccess {
    package func connect(to node: String, at address: Address, replyBytesMax: Int, seconds: Int) throws(QueryError) -> NodeRoutes.Connection
    {
        try NodeRoutes(access: self, replyBytesMax: replyBytesMax, seconds: seconds).connect(to: .init(name: node, address: address))
    }
}
