import Commands
package import Paxos
package import Replica
package import Rows
package import ShardState
import Sharding

/// This node's clients of one shard. Each has a session of its own, so that none waits for another's commands. Most nodes need only the first.
package final class ShardClients: ClientPort {
    /// For all commands that the leader answers at once.
    private let main: ShardClient
    /// A slow procedure holds up the later commands of its session. Nil before the first procedure.
    private var forProcedures: ShardClient?
    /// A split holds up sessions that write its keys, and must not hold up itself. Nil before the first command of a split.
    private var forTransfers: ShardClient?
    /// A split may hold up locks and prepares too. Decisions end locks, and nothing may hold them up. Each is nil before its first command.
    private var forPrepares: ShardClient?
    private var forDecisions: ShardClient?
    /// For the long polls of blocked clients. Nil before the first one.
    private var forLongPolls: ShardClient?
    /// Those of them that exist.
    private var others: [ShardClient] = []
    private let make: (_ isLongPolling: Bool) -> ShardClient
    private let send: (ServiceMessage, NodeID) -> Void
    private let timing: any TimingPort
    package var peers: [NodeID] { didSet { for client in [main] + others { client.peers = peers } } }
    private var subscription: ChangeSubscription
    package var onChanges: (KeyChanges?) -> Void = { _ in }
    private var leader: NodeID?
    private var isNotMember = false

    package init(_ settings: ShardServer.Settings, _ timing: any TimingPort, send: @escaping (ServiceMessage, NodeID) -> Void) {
        self.send = send
        self.timing = timing
        peers = settings.peers
        subscription = ChangeSubscription(stalenessMax: settings.cluster.stalenessMax)
        make = { ShardClient(settings, timing, isLongPolling: $0, send: send) }
        main = make(false)
    }

    package func execute(_ command: Command, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        case .mutation(.procedure(let procedure)) where procedure.position != .amongCommands:
            client(&forProcedures).write(.procedure(procedure), completion: completion)
        case .mutation(.transfer(let transfer)):
            let client: ShardClient = client(&forTransfers)
            client.isKeptAlive = false
            client.write(.transfer(transfer), completion: completion)
        case .mutation(.twoPhase(let step)):
            (step.takesLocks ? client(&forPrepares) : client(&forDecisions)).write(.twoPhase(step), completion: completion)
        case .mutation(let mutation): main.write(mutation, completion: completion)
        case .query(.read(let read)) where read is AwaitElements || read is StopAwaiting:
            client(&forLongPolls, isLongPolling: true).query(.read(read), completion: completion)
        case .query(let query): main.query(query, completion: completion)
        }
    }

    private func client(_ stored: inout ShardClient?, isLongPolling: Bool = false) -> ShardClient {
        if let client = stored { return client }
        let client = make(isLongPolling)
        client.peers = peers
        client.leaderIs(leader, isNotMember: isNotMember)
        stored = client
        others.append(client)
        return client
    }

    /// Each client ignores the others' answers.
    package func received(_ message: ServiceMessage, from node: NodeID) {
        if case .changes(let number, let changes) = message { return receivedChanges(number, changes, from: node) }
        main.received(message, from: node)
        for client in others { client.received(message, from: node) }
    }

    package func leaderIs(_ leader: NodeID?, isNotMember: Bool) {
        self.leader = leader
        self.isNotMember = isNotMember
        main.leaderIs(leader, isNotMember: isNotMember)
        for client in others { client.leaderIs(leader, isNotMember: isNotMember) }
    }

    package func watchChanges(_ isWanted: Bool) { subscription.set(isWanted && !peers.isEmpty, at: timing.now) }

    private func receivedChanges(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID) {
        switch subscription.received(number, changes, from: node, at: timing.now) {
        case .none: break
        case .changes(let changes): onChanges(changes)
        case .anything: onChanges(nil)
        }
    }

    package func removeQueries() -> [(ServiceReply) -> Void] { ([main] + others).flatMap { $0.removeQueries() } }

    package func tick() {
        if let (node, hasLost) = subscription.nodeToAsk(among: peers, at: timing.now) {
            send(.changesWanted, node)
            if hasLost { onChanges(nil) }
        }
        if subscription.expireCaches(at: timing.now) { onChanges(nil) }
        main.tick()
        for client in others { client.tick() }
    }

    package var deadline: Instant {
        others.reduce(min(main.deadline, subscription.deadline)) { min($0, $1.deadline) }
    }

    package var writeCount: Int { others.reduce(main.writeCount) { max($0, $1.writeCount) } }
    package var awaitsOutcomes: Bool { main.awaitsOutcomes || others.contains(where: \.awaitsOutcomes) }
    package var queryCount: Int { max(main.queryCount, forLongPolls?.queryCount ?? 0) }
}
