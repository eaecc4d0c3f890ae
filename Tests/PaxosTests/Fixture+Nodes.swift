import DecreePaxos

/// Models the node-level heartbeats of quiescent groups.
extension Fixture {
    /// Drives groups and leases as a node does. Nothing passes to or from the nodes that are `cutOff`. Returns how many messages groups
    /// sent.
    @discardableResult
    mutating func run(for milliseconds: Int, cutOff: Set<NodeID> = []) throws -> Int {
        var count = 0
        for _ in 0..<milliseconds / 50 {
            pass(.milliseconds(50))
            for node in members {
                carryOut(
                    leases[node]?.tick(at: now, backoff: starvationFactor[node] ?? 1, starvationFactor: starvationFactor[node] ?? 1),
                    at: node, cutOff)
                if now >= self[node].deadline { tick(node) }
                try settle { envelope in
                    count += 1
                    return cutOff.contains(envelope.from.node) || cutOff.contains(envelope.to.node)
                }
            }
        }
        return count
    }

    mutating func carryOut(_ output: NodeLeases.Output?, at node: NodeID, _ cutOff: Set<NodeID> = []) {
        for (message, receiver) in output?.messages ?? [] where cutOff.isDisjoint(with: [node, receiver]) {
            carryOut(deliver(message, from: node, to: receiver), at: receiver, cutOff)
        }
        if output?.wake.isEmpty == false { step(node, .quiescenceEndWanted) }
    }

    mutating func deliver(_ message: NodeMessage, from sender: NodeID, to receiver: NodeID) -> NodeLeases.Output? {
        leases[receiver]?.received(message, from: sender, at: now)
    }

    /// The group as a read sees it: updated with its node's leases.
    func updated(_ node: NodeID) -> Group {
        var group = self[node]
        leases[node]?.update(&group)
        return group
    }
}
