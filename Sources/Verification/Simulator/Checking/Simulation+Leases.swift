import Paxos
import Replica
import Sharding

extension Simulation {
    /// Whether reads use leases, and the clocks keep the bound that leases need.
    var areLeasesSafe: Bool { cluster.settings.reads == .lease && now >= clocksKeptBoundSince }

    /// Whether plain reads may be stale, because they use leases while clocks break the bound. Scenarios get no such exception: some exist
    /// to show stale reads.
    var mayReadsBeStale: Bool { cluster.settings.reads == .lease && now < clocksKeptBoundSince && options.scenario == nil }

    func leads(_ ballot: Ballot, knowing known: Slot, shard ordinal: Int) {
        statistics.leaderships += 1
        leases[ordinal].leads(ballot)
        if let problem = votes[ordinal].leads(ballot, knowing: known) { fail("\(problem) (\(cluster.shards[ordinal].name))") }
        for node in nodes where node.id != ballot.node {
            if let server = node.life?.shards[ordinal].openServer { checkLease(ordinal, of: server) }
        }
    }

    func checkLease(_ ordinal: Int, of server: ShardServer) {
        let report = server.report
        if report.holdsLease, cluster.settings.reads == .quorum {
            fail("leases: one is held, where reads ask a quorum (\(cluster.shards[ordinal].name))")
        }
        guard areLeasesSafe, report.role == .leader, report.holdsLease else { return }
        let governing = votes[ordinal].governing(report.chosenUpTo.next)
        guard let problem = leases[ordinal].holds(report.promised, governing, at: now) else { return }
        fail("\(problem) (\(cluster.shards[ordinal].name))")
    }
}
