import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeVirtualWorld

/// Rolls a replica's directory back to a copy from an earlier boot, while the other nodes are up, one of them is down, or all restart. The
/// fault waits until every other node has recorded a boot that the copy lacks. From then on, no acknowledged write may be lost, whichever
/// nodes connect first.
extension FaultSchedule {
    /// A directory's former contents, and how many times it had been opened by then.
    private struct Copy {
        let images: [SimulatedDisk.Image]
        let boot: UInt64
    }

    func takeCopy(of node: SimulatedNode, shard ordinal: Int) {
        guard let boot = node.process?.shards[ordinal].server.report.bootID.count else { return }
        node.stop(power: false)
        let directory = simulation.directory(ofShard: ordinal)
        let copy = Copy(images: [directory, directory + "/snapshots"].map { node.disk.image(of: $0) }, boot: boot)
        later(1...500) { node.start() }
        later(600...2_500) { [self] in putBack(copy, node, shard: ordinal, attempts: 10) }
    }

    private func putBack(_ copy: Copy, _ node: SimulatedNode, shard ordinal: Int, attempts: Int) {
        let others = simulation.nodes.filter { $0 !== node }
        let isKnown = others.allSatisfy { simulation.boot(of: node.id, rememberedBy: $0, shard: ordinal).map { $0 > copy.boot } ?? false }
        guard mayBeStruck(node), node.damage == nil, isKnown else {
            if attempts > 1 { later(100...500) { [self] in putBack(copy, node, shard: ordinal, attempts: attempts - 1) } }
            return
        }
        simulation.count(FaultKind.rolledBack.rawValue)
        simulation.note("\(node.id) gets the directory of its start \(copy.boot) back")
        node.damage = Damage(lost: [ordinal], olderCopies: [ordinal])
        stop(node, for: 1...1_500) {
            for image in copy.images { node.disk.restore(image) }
            node.acceptors[ordinal] = AcceptorCheck(node: node.id)
        }
        switch simulation.faultRandom.below(3) {
        case 0: break
        case 1: stop(simulation.faultRandom.pick(others), for: 500...3_000)
        default: for other in others { stop(other, for: 1...500) }
        }
        simulation.replaceOlderCopy(node, shard: ordinal)
    }

}

extension Simulation {
    /// The last boot of `node` that another node's ledger records. Nil if it records none, or can't be read now.
    fileprivate func boot(of node: NodeID, rememberedBy other: SimulatedNode, shard ordinal: Int) -> UInt64? {
        guard let process = other.process, !other.disk.isHalted else { return nil }
        let boot = peek(at: other) { () -> Int64? in
            let ledger = try? Connection(path: ledgerPath(ofShard: ordinal), access: .readOnly, busyTimeout: 0, vfs: process.vfs.name)
            return try? ledger?.integer("SELECT boot FROM peer_starts WHERE node_id = \(node.rawValue)")
        }
        return boot.map { UInt64($0) }
    }

    /// Does what an operator does once the replica reports that it is an older copy: moves the directory away, starts the node, and asks
    /// the group to replace it.
    func replaceOlderCopy(_ node: SimulatedNode, shard ordinal: Int) {
        after(.milliseconds(400)) { [self] in
            guard let report = node.process?.shards[ordinal].server.report, report.peerThatDetectedRollback != nil else {
                return replaceOlderCopy(node, shard: ordinal)
            }
            count("older copy noticed")
            guard replacesLostNodes else { return }
            node.stop(power: false)
            loseDirectory(of: node, shard: ordinal)
            node.damage?.olderCopies.remove(ordinal)
            node.start()
        }
    }
}
