package import DecreeClusterFile
package import DecreeRESP
package import DecreeSharding
package import DecreeStatus
import Foundation
import Synchronization

/// Collects the status over the nodes' client ports.
extension ClusterStatus {
    /// Asks one node which nodes there are, and then asks each of them. Throws if one runs too old a release, unless `allowsOldReleases`.
    package static func gather(
        from access: NodeAccess, allowsOldReleases: Bool = false, onFailure: (QueryError) -> Void = { _ in }
    ) throws(ExitFailure) -> ClusterStatus {
        let address: Address
        do {
            address = try Address(text: access.endpoint)
        } catch {
            throw .configuration("--endpoint: \(error)")
        }
        let first: StatusDocument
        do {
            first = try NodeRoutes(access: access).connectToEndpoint(at: address)
        } catch {
            onFailure(error)
            throw .unavailable("\(error)" + (error.serverReplied ? "" : "; name another node with --endpoint HOST:PORT"))
        }
        let entry = access.routes.entry
        // Show the endpoint as its node's address only if the advertised address does not reach that node, since the endpoint may be a load
        // balancer. Never show one address for two nodes.
        let showsEndpoint = entry?.advertised != .sameNode && !first.nodes.contains { $0.client == address.description }
        let answers: [Answer] = concurrently(first.nodes) { member in
            let client = showsEndpoint && member.name == entry?.status.node ? address.description : member.client
            guard member.name == first.node else { return answer(of: member.name, in: member.datacenter, at: client, access) }
            var own = Answer(name: member.name, datacenter: member.datacenter, client: client, Result<_, QueryError>.success(first))
            if entry?.advertised != .sameNode, client != address.description { own.via = address.description }
            return own
        }
        let status = ClusterStatus(cluster: first.cluster, nodes: answers).withoutMisdirectedReplies
        if !allowsOldReleases { try status.requireSupportedReleases() }
        return status
    }

    package static func gather(configurationPath: String, _ access: NodeAccess) throws(ExitFailure) -> ClusterStatus {
        let status = gather(try ClusterFile.cluster(at: configurationPath), access).withoutMisdirectedReplies
        guard status.nodes.allSatisfy({ $0.status == nil }) else { return status }
        throw .unavailable("no node of \(configurationPath) answers: \(status.nodes.first?.error ?? "")")
    }

    /// Asks every node that a cluster file names. `addresses` overrides the address of nodes that still listen elsewhere.
    package static func gather(_ cluster: ClusterDescription, _ access: NodeAccess, at addresses: [String: Address] = [:]) -> ClusterStatus
    {
        let answers: [Answer] = concurrently(cluster.nodes) { node in
            answer(of: node.name, in: node.datacenter, at: (addresses[node.name] ?? node.client).description, access)
        }
        return ClusterStatus(cluster: cluster.name, nodes: answers)
    }

    package static func gather(
        _ cluster: ClusterDescription, ask: (NodeDescription, Address) throws -> Result<StatusDocument, QueryError>
    ) rethrows -> ClusterStatus {
        let answers = try cluster.nodes.map { node in
            Answer(name: node.name, datacenter: node.datacenter, client: node.client.description, try ask(node, node.client))
        }
        return ClusterStatus(cluster: cluster.name, nodes: answers)
    }

    /// The report of the one node at `address`.
    package static func status(of address: Address, _ access: NodeAccess) throws(QueryError) -> StatusDocument {
        try NodeClient(address, access).status(seconds: 1)
    }

    /// Names the cluster that a command uses, since the default endpoint may lead to a different one than the operator expects.
    package func title(_ access: NodeAccess) -> String {
        "cluster \(cluster) at \(access.endpoint.isEmpty ? nodes.first { $0.status != nil }?.client ?? "no address" : access.endpoint)"
    }

    /// Throws if a reachable node runs a release that is older than the lowest supported feature level.
    package func requireSupportedReleases() throws(ExitFailure) {
        if let refusal = releaseRefusal { throw .configuration(refusal) }
    }

    /// Throws if the nodes belong to two clusters. Otherwise a command would act on either one by chance.
    package func requireSingleCluster() throws(ExitFailure) {
        for (ordinal, shard) in shardNames.enumerated() {
            guard case let sides = row(ordinal).nodesGroupedByHistory(of: shard), sides.count > 1 else { continue }
            throw .unavailable(
                "\(sides[0][0]) and \(sides[1][0]) are of two clusters, since one was restored, was recovered or began empty: decree status says what each has, and what to do"
            )
        }
    }

    /// Sends one of Decree's own commands to a node, at the address where it was asked for its status.
    package func ask(_ node: String, _ arguments: [String], _ access: NodeAccess, seconds: Int = 5) throws(QueryError) -> Reply {
        guard let answer = nodes.first(where: { $0.name == node }) else { throw QueryError("the cluster file does not have it") }
        let target = RouteTable.Target(name: node, address: try Address(client: answer.client))
        return try NodeRoutes(access: access).ask(target, ["DECREE"] + arguments, seconds: seconds)
    }

    private static func answer(of name: String, in datacenter: String, at client: String, _ access: NodeAccess) -> Answer {
        var isRelayed = false
        let result = Result<StatusDocument, QueryError> { () throws(QueryError) -> StatusDocument in
            let target = RouteTable.Target(name: name, address: try Address(client: client))
            let status = try NodeRoutes(access: access).status(of: target)
            isRelayed = access.routes.route(to: target) == .throughEndpoint
            return status
        }
        var answer = Answer(name: name, datacenter: datacenter, client: client, result)
        if isRelayed, client != access.endpoint { answer.via = access.endpoint }
        return answer
    }

    /// Asks each node on its own thread, so that latencies and timeouts do not add up.
    private static func concurrently<Member: Sendable>(_ nodes: [Member], _ ask: @escaping @Sendable (Member) -> Answer) -> [Answer] {
        let answers = Mutex<[Answer?]>(nodes.map { _ in nil })
        let group = DispatchGroup()
        for (index, node) in nodes.enumerated() {
            group.enter()
            Thread.detachNewThread {
                let answer = ask(node)
                answers.withLock { $0[index] = answer }
                group.leave()
            }
        }
        group.wait()
        return answers.withLock { $0.compactMap(\.self) }
    }
}

extension NodeClient {
    package func status(seconds: Int) throws(QueryError) -> StatusDocument {
        guard case .bulk(let bytes) = try ask(["DECREE", "STATUS"], timeoutSeconds: seconds),
            let status = try? JSONDecoder().decode(StatusDocument.self, from: Data(bytes))
        else { throw QueryError("\(address) does not answer as a Decree node of this version does") }
        return status
    }
}
