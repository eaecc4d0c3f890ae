import DecreePaxos
import DecreeReplica
import DecreeSharding

/// An operator merges a shard, and removes it. Its group loses its quorum just before, so its replicas are removed while they are
/// candidates.
struct RemovedCandidates {
    static let ordinal = 1

    let director: Program

    func run() throws {
        let simulation = director.simulation
        director.run.startClient("operator") { try Operator($0).run() }
        try director.sleep {
            for node in simulation.nodes where node.epoch == 1 { node.missesMapUntil = director.now + .milliseconds(2_000) }
            return director.run.epoch == 2
        }
        simulation.transport.lostShard = simulation.cluster.shards[Self.ordinal].id
        // Pause the leader: the heartbeats between nodes would otherwise keep the group quiescent.
        let leader = simulation.leader(ofShard: Self.ordinal)?.process
        leader?.pause()
        try director.sleep(.milliseconds(700))
        leader?.resume()
        try director.sleep(.milliseconds(800))
        let hasCandidate: Bool = simulation.nodes.contains {
            $0.process?.elections.mayCampaign(preferredPeer: nil, leaderlessSince: .zero, at: .zero) == false
        }
        try director.expect(hasCandidate, "scenario: no replica of the removed shard is a candidate")
    }
}
