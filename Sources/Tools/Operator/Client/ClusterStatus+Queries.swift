package import ClusterFile
import Foundation
package import Node
import RESP
package import Sharding

/// Collects the status over the nodes' client ports.
extension ClusterStatus {
    /// Asks one node which nodes there are, and then asks each of them.
    package static func gather(from access: NodeAccess) throws(ExitFailure) -> ClusterStatus {
        let address: Address
        do {
            address = try Address(text: access.endpoint)
        } catch {
            throw .configuration("--endpoint: \(error)")
        }
        let first: StatusDocument
        do {
            first = try status(of: address, access)
        } catch {
            throw .unavailable("\(error)" + (error.isAnswer ? "" : "; name another node with --endpoint HOST:PORT"))
        }
        let answers = first.nodes.map { member in
            let result = Result { () throws(QueryError) -> StatusDocument in
                member.name == first.node ? first : try status(of: Address(client: member.client), access)
            }
            return Answer(name: member.name, datacenter: member.datacenter, client: member.client, result)
        }
        var all: ClusterStatus = ClusterStatus(cluster: first.cluster, nodes: answers).withoutOtherNodes
        guard let own = answers.firstIndex(where: { $0.name == first.node && $0.client != address.description }) else { return all }
        // The endpoint may be a load balancer. So among several nodes the advertised address is better, if it leads to the same one.
        let reachesOthers: Bool = all.nodes.count { $0.status != nil } > 1
        let direct: StatusDocument? = reachesOthers ? try? status(of: Address(client: answers[own].client), access) : nil
        if direct?.isOfSameProcess(as: first) != true { all.nodes[own].client = address.description }
        return all
    }

    package static func gather(configurationPath: String, _ access: NodeAccess) throws(ExitFailure) -> ClusterStatus {
        let status: ClusterStatus = gather(try ClusterFile.cluster(at: configurationPath), access).withoutOtherNodes
        guard status.nodes.allSatisfy({ $0.status == nil }) else { return status }
        throw .unavailable("no node of \(configurationPath) answers: \(status.nodes.first?.error ?? "")")
    }

    /// Asks every node that a cluster file names. `addresses` are those of nodes that still listen elsewhere.
    static func gather(_ cluster: ClusterDescription, _ access: NodeAccess, at addresses: [String: Address] = [:]) -> ClusterStatus {
        gather(cluster, at: addresses) { _, address in Result { () throws(QueryError) in try status(of: address, access) } }
    }

    package static func gather(
        _ cluster: ClusterDescription, at addresses: [String: Address] = [:],
        ask: (NodeDescription, Address) throws -> Result<StatusDocument, QueryError>
    ) rethrows -> ClusterStatus {
        let answers = try cluster.nodes.map { node in
            let address = addresses[node.name] ?? node.client
            return Answer(name: node.name, datacenter: node.datacenter, client: address.description, try ask(node, address))
        }
        return ClusterStatus(cluster: cluster.name, nodes: answers)
    }

    /// The report of the one node at `address`.
    static func status(of address: Address, _ access: NodeAccess) throws(QueryError) -> StatusDocument {
        try NodeClient(address, access).status(seconds: 1)
    }

    /// Otherwise a command would work on either cluster, as it happens.
    func requireOneHistory() throws(ExitFailure) {
        for (ordinal, shard) in shardNames.enumerated() {
            guard case let sides = row(ordinal).histories(of: shard), sides.count > 1 else { continue }
            throw .unavailable(
                "\(sides[0][0]) and \(sides[1][0]) are of two clusters, since one was restored, was recovered or began empty: decree status says what each has, and what to do"
            )
        }
    }

    /// Sends one of Decree's own commands to a node, at the address where it was asked for its status.
    func ask(_ node: String, _ arguments: [String], _ access: NodeAccess, seconds: Int = 5) throws(QueryError) -> Reply {
        guard let answer = nodes.first(where: { $0.name == node }) else { throw QueryError("the cluster file does not have it") }
        let client = try NodeClient(Address(client: answer.client), access)
        return try client.ask(["DECREE"] + arguments, timeoutSeconds: seconds)
    }
}

extension NodeClient {
    func status(seconds: Int) throws(QueryError) -> StatusDocument {
        guard case .bulk(let bytes) = try ask(["DECREE", "STATUS"], timeoutSeconds: seconds),
            let status = try? JSONDecoder().decode(StatusDocument.self, from: Data(bytes))
        else { throw QueryError("\(address) does not answer as a Decree node of this version does") }
        return status
    }
}
