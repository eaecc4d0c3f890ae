import DecreePaxos
import DecreeReplica

/// The node-level heartbeats, which replace those of all the node's quiescent groups.
extension NodeProcess {
    func tickLater() {
        simulation.after(leases.tickInterval) { [weak self] in
            self?.perform { [weak self] in
                guard let self else { return }
                carryOut(leases.tick(shards[0]))
                tickLater()
            }
        }
    }

    func received(_ message: NodeMessage, from sender: NodeID) {
        if case .round(let message) = message { return rounds.received(message, from: sender) }
        let output = leases.received(message, from: sender, shards[0])
        if case .heartbeat(let heartbeat) = message, case .reply(let reply)? = output.messages.first?.0 {
            // The reply also names the groups that have asked for no lease.
            for ordinal in shards.indices where heartbeat.groups.contains(UInt16(ordinal)) && reply.groups.contains(UInt16(ordinal)) {
                simulation.leases[ordinal].renews(at: node.id, for: sender, askedAt: reply.sentAt.instant)
            }
        }
        carryOut(output)
        if case .heartbeat(let heartbeat) = message, heartbeat.readGrants == nil { return }
        for shard in replicas { simulation.checkLease(shard.ordinal, of: shard.server) }
    }

    private func carryOut(_ output: NodeLeases.Output) {
        for (message, receiver) in output.messages { simulation.transport.send(message, from: node, to: receiver) }
        for number in output.wake {
            simulation.count("quiescent group woken")
            shards[Int(number)].openServer?.endQuiescence()
        }
    }
}
