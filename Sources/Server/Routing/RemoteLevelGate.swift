import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// Keeps commands of feature level 4 from a shard that is below it, on a node that has no replica to tell the level. An older leader would
/// end the stream at such a read, refuse such a write until it times out, or carry out a part of such a transaction.
final class RemoteLevelGate {
    private typealias Waiting = (command: Command, connection: ConnectionID, completion: (ServiceReply) -> Void)

    private let clients: ShardClients
    private let waitingMax: Int
    private let failures: ShardFailures
    /// The commands that wait for the leader to say its level. The later ones of their connections wait too, to keep their order.
    private var waiting: [Waiting] = []
    private var connections: Set<ConnectionID> = []

    init(_ clients: ShardClients, waitingMax: Int, shardName: String) {
        self.clients = clients
        self.waitingMax = waitingMax
        failures = ShardFailures(shardName: shardName)
    }

    func holds(_ connection: ConnectionID) -> Bool { !waiting.isEmpty && connections.contains(connection) }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard !allows(command) || holds(connection) else {
            return clients.execute(command, of: connection, completion: completion)
        }
        guard waiting.count < waitingMax else { return completion(.failed(failures.full)) }
        waiting.append((command, connection, completion))
        connections.insert(connection)
        if waiting.count == 1 { clients.execute(.query(.featureLevel), of: .node) { [weak self] in self?.release(after: $0) } }
    }

    private func allows(_ command: Command) -> Bool { clients.featureLevel >= .v4 || !command.awaitsFourthLevel }

    private func release(after reply: ServiceReply) {
        let all: [Waiting] = exchange(&waiting, with: [])
        connections = []
        guard case .outcome(let outcome) = reply else {
            for held in all { held.completion(reply) }
            return
        }
        if case .integer(let level) = outcome {
            clients.featureLevel = max(clients.featureLevel, FeatureLevel(rawValue: UInt16(clamping: level)))
        }
        // A completion may bring the next command of its connection, so the refusals come last.
        for held in all where allows(held.command) { clients.execute(held.command, of: held.connection, completion: held.completion) }
        for held in all where !allows(held.command) { held.completion(.failed(.below(.v4))) }
    }
}
