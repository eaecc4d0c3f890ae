import Foundation
import RESP
package import Sharding

/// The status reports of all nodes, side by side.
package struct ClusterStatus: Codable, Hashable, Sendable {
    package struct Answer: Codable, Hashable, Sendable {
        package var name: String
        package var datacenter: String
        package var client: String
        package var status: StatusDocument?
        /// The reason why there is no status.
        package var error: String?
    }

    package var cluster: String
    /// In the cluster file's order.
    package var nodes: [Answer]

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
        var answers: [Answer] = []
        for member in first.nodes {
            var answer = Answer(name: member.name, datacenter: member.datacenter, client: member.client)
            do throws(QueryError) {
                guard let address = try? Address(text: member.client) else { throw QueryError("no address: \(member.client)") }
                answer.status = member.name == first.node ? first : try status(of: address, access)
            } catch {
                answer.error = error.description
            }
            answers.append(answer)
        }
        return ClusterStatus(cluster: first.cluster, nodes: answers)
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
            var answer = Answer(name: node.name, datacenter: node.datacenter, client: address.description)
            switch try ask(node, address) {
            case .success(let status): answer.status = status
            case .failure(let error): answer.error = error.description
            }
            return answer
        }
        return ClusterStatus(cluster: cluster.name, nodes: answers)
    }

    /// The report of the one node at `address`.
    static func status(of address: Address, _ access: NodeAccess) throws(QueryError) -> StatusDocument {
        var client = try NodeClient(address, access)
        let foreign = QueryError("\(address) does not answer as a Decree node of this version does")
        guard case .bulk(let bytes) = try client.ask(["DECREE", "STATUS"]) else { throw foreign }
        do {
            return try JSONDecoder().decode(StatusDocument.self, from: Data(bytes))
        } catch {
            throw foreign
        }
    }

    /// Sends one of Decree's own commands to a node, at the address where it was asked for its status.
    func ask(_ node: String, _ words: [String], _ access: NodeAccess, seconds: Int = 5) throws(QueryError) -> RESPValue {
        guard let address = nodes.first(where: { $0.name == node }).flatMap({ try? Address(text: $0.client) }) else {
            throw QueryError("the cluster file does not have it")
        }
        var client = try NodeClient(address, access)
        return try client.ask(["DECREE"] + words, timeoutSeconds: seconds)
    }

    func answers(_ node: String) -> Bool { nodes.contains { $0.name == node && $0.status != nil } }

    /// The highest slot that any replica of the shard knows to be chosen.
    func chosenMax(_ shard: String) -> UInt64 {
        nodes.compactMap { $0.status?.shards.first { $0.name == shard }?.chosenUpTo }.max() ?? 0
    }

    package func json() -> String { JSONText.of(self) }
}

enum JSONText {
    static func of(_ value: some Encodable) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        // A status holds only numbers, strings and lists of them, so encoding does not fail.
        guard let data = try? encoder.encode(value) else { return "{}" }
        return PrintableText.json(String(decoding: data, as: UTF8.self))
    }
}
