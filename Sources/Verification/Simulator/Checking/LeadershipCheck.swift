import DecreePaxos
import DecreeReplica

/// Checks that leadership settles once faults have ended.
struct LeadershipCheck {
    private var elections: [(ordinal: Int, at: Instant)] = []

    mutating func recordElection(ofShard ordinal: Int, at now: Instant) { elections.append((ordinal, now)) }

    /// Checks that no group held more than `countMax` elections since `start`, and that no node's election limiter is stuck.
    func problem(since start: Instant, allowing countMax: Int, _ simulation: Simulation) -> String? {
        let recent = elections.filter { $0.at >= start }.map(\.ordinal)
        if let ordinal = recent.first(where: { ordinal in recent.count { $0 == ordinal } > countMax }) {
            let seconds = Int((simulation.now - start).milliseconds / 1000)
            return "leadership: all is well, and group \(ordinal + 1) has held \(recent.count { $0 == ordinal }) elections in \(seconds) s"
        }
        let barred: NodeProcess? = simulation.nodes.compactMap(\.process).first { process in
            let hasNoCandidate = process.replicas.allSatisfy { $0.server.report.leader != nil }
            return hasNoCandidate && !process.elections.mayCampaign(preferredPeer: nil, leaderlessSince: .zero, at: .zero)
        }
        return barred.map { "leadership: \($0.node.id) has no candidate, and would not let any replica stand for election" }
    }
}
