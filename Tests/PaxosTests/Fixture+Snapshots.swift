import DecreePaxos

/// Models what storage does: lost directories, compaction and snapshots.
extension Fixture {
    /// Replaces the node's directory with an empty one, and restarts the process.
    mutating func wipe(_ node: NodeID, incarnation: UInt64) {
        ledgers[index(node)] = LedgerModel(incarnation: Incarnation(rawValue: incarnation))
        applied[index(node)] = []
        restart(node)
    }

    /// Installs `peer`'s current table at `node`.
    @discardableResult
    mutating func install(from peer: NodeID, at node: NodeID) -> Output {
        install(ledgers[index(peer)].table(at: self[peer].appliedUpTo), at: node)
    }

    @discardableResult
    mutating func install(_ table: TableModel, at node: NodeID) -> Output {
        let replayThrough = self[node].snapshotNeeded?.replayThrough ?? table.slot
        return step(
            node, .snapshotInstalled(ledgers[index(node)].install(table, as: self[node].identity.memberID, replayThrough: replayThrough)))
    }

    /// Whether `node` has reported that it needs a snapshot.
    func isNeeded(by node: NodeID) -> Bool { needs.contains { $0.node == node } }

    /// Lets heartbeat intervals pass for all nodes, and delivers everything that results.
    mutating func live(_ times: Int, losing isLost: (Envelope) -> Bool = { _ in false }) throws {
        for _ in 0..<times {
            pass(settings.heartbeatInterval)
            for node in members { tick(node) }
            try settle(losing: isLost)
        }
    }

    /// Elects a leader, then wipes `node`. It returns as a new incarnation that is not a member yet.
    mutating func lose(_ node: NodeID, underLeader leader: NodeID, newcomer: UInt64 = 999) throws {
        try elect(leader)
        propose(["a", "b"], at: leader)
        try settle()
        wipe(node, incarnation: newcomer)
        tick(node)
        try settle()
        // The leader replaces a member only after it has been absent for a while.
        try live(20)
    }

    func leaderOfAll() -> NodeID? { members.first { self[$0].isReadable } }
}
