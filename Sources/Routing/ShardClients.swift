package import KeyValue
package import Paxos
package import Replica

/// This node's clients of one shard. Each has a session of its own, so that none waits for another's commands. Most nodes need only the first.
package final class ShardClients: ClientPort {
    /// For everything that is answered at once.
    private let usual: ShardClient
    /// Nil before the first procedure.
    private var ofProcedures: ShardClient?
    /// For questions that may take long to answer. Nil before the first one.
    private var ofWaiting: ShardClient?
    private let make: (_ waitsLong: Bool) -> ShardClient
    private let send: (ServiceMessage, NodeID) -> Void
    private let timing: any TimingPort
    package var peers: [NodeID] { didSet { for client in [usual, ofProcedures, ofWaiting] { client?.peers = peers } } }
    private var watch = ChangeWatch()
    package var onChanges: (KeyChanges?) -> Void = { _ in }
    private var leader: NodeID?
    private var isNotMember = false

    package init(_ settings: ShardServer.Settings, _ timing: any TimingPort, send: @escaping (ServiceMessage, NodeID) -> Void) {
        self.send = send
        self.timing = timing
        peers = settings.peers
        make = { ShardClient(settings, timing, waitsLong: $0, send: send) }
        usual = make(false)
    }

    package func execute(_ command: Command, completion: @escaping (ServiceReply) -> Void) {
        switch command {
        case .mutation(.procedure(let procedure)): client(&ofProcedures).write(.procedure(procedure), completion: completion)
        case .mutation(let mutation): usual.write(mutation, completion: completion)
        case .query(.collection(let question)) where question.operation == .awaitTurn || question.operation == .leaveTurn:
            client(&ofWaiting, waitsLong: true).query(.collection(question), completion: completion)
        case .query(let query): usual.query(query, completion: completion)
        }
    }

    private func client(_ place: inout ShardClient?, waitsLong: Bool = false) -> ShardClient {
        if let client = place { return client }
        let client = make(waitsLong)
        client.peers = peers
        client.leaderIs(leader, isNotMember: isNotMember)
        place = client
        return client
    }

    /// Each client knows its own answers.
    package func received(_ message: ServiceMessage, from node: NodeID) {
        if case .changes(let number, let changes) = message { return receivedChanges(number, changes, from: node) }
        usual.received(message, from: node)
        ofProcedures?.received(message, from: node)
        ofWaiting?.received(message, from: node)
    }

    package func leaderIs(_ leader: NodeID?, isNotMember: Bool) {
        self.leader = leader
        self.isNotMember = isNotMember
        usual.leaderIs(leader, isNotMember: isNotMember)
        ofProcedures?.leaderIs(leader, isNotMember: isNotMember)
        ofWaiting?.leaderIs(leader, isNotMember: isNotMember)
    }

    package func watchChanges(_ isWanted: Bool) { watch.set(isWanted && !peers.isEmpty) }

    private func receivedChanges(_ number: UInt64, _ changes: KeyChanges?, from node: NodeID) {
        switch watch.heard(number, changes, from: node, at: timing.now) {
        case .none: break
        case .changes(let changes): onChanges(changes)
        case .anything: onChanges(nil)
        }
    }

    package func tick() {
        if let (node, hasLost) = watch.nodeToAsk(among: peers, at: timing.now) {
            send(.changesWanted, node)
            if hasLost { onChanges(nil) }
        }
        usual.tick()
        ofProcedures?.tick()
        ofWaiting?.tick()
    }

    package var deadline: Instant {
        min(usual.deadline, ofProcedures?.deadline ?? .distantFuture, ofWaiting?.deadline ?? .distantFuture, watch.deadline)
    }

    package var writeCount: Int { max(usual.writeCount, ofProcedures?.writeCount ?? 0) }
    package var queryCount: Int { max(usual.queryCount, ofWaiting?.queryCount ?? 0) }
}
