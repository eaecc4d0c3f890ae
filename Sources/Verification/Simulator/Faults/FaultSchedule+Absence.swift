import DecreeSharding
import DecreeVirtualWorld

/// One node is away while another one loses its directory and is replaced by a new incarnation. The absent node returns with a
/// configuration that names the lost incarnation, and finds the new one as leader if the shard prefers that node.
extension FaultSchedule {
    /// Schedules this sequence of faults. In some runs it calls `then` afterwards.
    func scheduleAbsence(then: @escaping () -> Void) {
        later(500...1_500) { [self] in
            let shards = simulation.cluster.shards
            let shard = shards.firstIndex { $0.preferredLeader != nil } ?? 0
            let lost = shards[shard].preferredLeader.map { simulation.node($0) } ?? simulation.faultRandom.pick(simulation.nodes)
            let absent = simulation.faultRandom.pick(simulation.nodes.filter { $0 !== lost })
            strikeAtRest(.lostLedger, lost, shard: shard)
            // No replica was bootstrapped yet, so nothing was lost.
            guard lost.damage != nil else { return scheduleAbsence(then: then) }
            simulation.count(FaultKind.absence.rawValue)
            absent.isAway = true
            absent.stop(power: simulation.faultRandom.isTrue(perMille: 300))
            comeBack(absent, after: lost, shard: shard, then: then)
        }
    }

    private func comeBack(_ absent: SimulatedNode, after lost: SimulatedNode, shard: Int, then: @escaping () -> Void) {
        later(300...1_000) { [self] in
            let leads = simulation.cluster.shards[shard].preferredLeader == nil || simulation.leader(ofShard: shard) === lost
            guard leads, simulation.isReplaced(lost, shard: shard) else {
                return comeBack(absent, after: lost, shard: shard, then: then)
            }
            simulation.count("node back after a replacement")
            absent.isAway = false
            absent.start()
            // In most runs no other faults follow: they may make another node the leader, and so hide a defect.
            if simulation.faultRandom.isTrue(perMille: 300) { then() }
        }
    }
}
