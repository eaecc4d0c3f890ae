import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// Faults that isolate a follower with a read lease while its group continues.
extension FaultSchedule {
    /// Adds some of these faults to `kinds`. In some runs they outnumber the others, since a follower gets a lease only while it keeps up.
    static func addingHolderFaults(to kinds: [FaultKind], seed: UInt64) -> [FaultKind] {
        var random = SeededRandom(seed: seed, .holderFaults)
        let weight = 1 + kinds.count / random.pick([1, 5, 20])
        let drawn = FaultKind.allCases.filter { $0.category == .holder && random.isTrue(perMille: 600) }
        return kinds + drawn.flatMap { Array(repeating: $0, count: weight) }
    }

    func strikeHolder(_ kind: FaultKind, shard ordinal: Int) {
        guard let leader = simulation.leader(ofShard: ordinal), let process = leader.activeProcess,
            let holder = process.shards[ordinal].server.report.readLeaseHolders.randomElement(using: &simulation.faultRandom)
        else { return }
        simulation.count(kind.rawValue)
        simulation.note("the fault strikes \(holder), a holder of \(process.shards[ordinal].label)")
        let others = simulation.nodes.map(\.id).filter { $0 != holder && $0 != leader.id }
        let links = Link.between(holder, others + [leader.id])
        switch kind {
        case .holderWithoutEntries: cut(links, .entries, for: 100...2_500)
        case .holderCutWithLeader: cut(Link.between(holder, others) + Link.between(leader.id, others), for: 400...1_500)
        case .holderCutAtHandover:
            cut(links, for: 200...1_000)
            later(0...60) { [weak process] in process?.perform { process?.shards[ordinal].openServer?.handOverLeadership {} } }
        case .holderCutAtRestart:
            // The others lose the leader first, so they are ready for an election while the holder's lease is new.
            let early = Link.between(leader.id, others)
            network.cut(early, .everything)
            later(0...500) { [self] in
                network.join(early, .everything)
                cut(links, for: 200...1_000)
                restart(leader)
            }
        default: cut(simulation.faultRandom.pick([links, Link.between(holder, [leader.id]), Link.between(holder, others)]))
        }
    }
}
