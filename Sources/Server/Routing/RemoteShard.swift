package import DecreePaxos
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
import DecreeSharding

/// One shard on a node that has no replica of it. It finds the leader for this node's clients, and tells other nodes that there is nothing here.
/// Confined to one thread, like a `ShardServer`.
package final class RemoteShard {
    package var settings: ShardServer.Settings { didSet { clients.peers = settings.peers } }
    private let network: any NetworkPort
    private let timing: any TimingPort
    private let clients: ShardClients
    private let gate: RemoteLevelGate
    private var timer: WakeTimer = WakeTimer()
    /// The node that was last known to lead. Nil until this node learns of a leader.
    package private(set) var leader: NodeID?
    /// Called for changed keys, if `reportChanges` has asked for it. Nil if any key may have changed.
    package var onChanges: (KeyChanges?) -> Void = { _ in }

    package init(settings: ShardServer.Settings, network: any NetworkPort, timing: any TimingPort) {
        self.settings = settings
        self.network = network
        self.timing = timing
        let shard = settings.shard.id
        clients = ShardClients(settings, timing) { network.send($0, to: $1, shard: shard) }
        gate = RemoteLevelGate(clients, waitingMax: settings.limits.writesMax, shardName: settings.shard.name)
        clients.leaderIs(nil, isNotMember: true)
        clients.onChanges = { [unowned self] in onChanges($0) }
    }

    package func received(_ envelope: Envelope) {
        guard case .introduction(let message) = envelope.message, message.wantsAnswer else { return }
        network.send(.noReplica, to: envelope.from.node, shard: settings.shard.id)
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let shard = settings.shard.id
        // It names no leader: two nodes without a replica could redirect a client in a loop.
        let refusal = Refusal.notLeader(nil)
        switch message {
        case .propose(let session, let sequence, _, _):
            network.send(.refused(session: session, sequence: sequence, refusal), to: node, shard: shard)
        case .query(let token, _, _): network.send(.queryRefused(token: token, refusal), to: node, shard: shard)
        case .snapshotWanted: network.send(.snapshotUnavailable, to: node, shard: shard)
        case .leads:
            leader = node
            clients.leaderIs(node, isNotMember: true)
        case .outcome, .answer, .answerTooLarge:
            leader = node
            clients.received(message, from: node)
        case .refused, .waiting, .level, .queryRefused, .changes: clients.received(message, from: node)
        case .snapshotChunk, .snapshotUnavailable, .tableHash, .rowsHashWanted, .rowsHash, .noReplica, .changesWanted: break
        }
        timing.requestIteration()
    }

    /// Takes the answers to pending commands after this node has got a replica of the shard. That replica handles all other messages.
    package func takeAnswer(_ message: ServiceMessage, from node: NodeID) {
        if case .changes = message { return }
        clients.received(message, from: node)
    }

    package func woke() {
        timer.fired()
        clients.tick()
        endIteration()
    }

    package func endIteration() { timer.arm(at: clients.deadline, timing) }

    package var load: ShardLoad { ShardLoad(of: clients) }
}

extension RemoteShard: CommandExecutor {
    /// Only a leader of feature level 4 or later keeps this node informed.
    package var featureLevel: UInt16 { clients.featureLevel >= .v4 ? clients.featureLevel.rawValue : 0 }
    package var hasTable: Bool { false }
    package var waits: [Wait] { clients.waits }
    package var connections: [ConnectionID] { clients.connections + gate.connections }

    /// The leader's answer is never older than one from a table here would be.
    package func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        gate.execute(command, of: connection, completion: completion)
        timing.requestIteration()
    }

    package func reportChanges(_ isWanted: Bool) {
        clients.watchChanges(isWanted)
        timing.requestIteration()
    }

    package func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        completion(.unavailable("this node has no replica of \(settings.shard.name): see decree status for those that have"))
    }
}
