import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

@Suite("When a leader proposes what has gathered")
struct ProposalPacingTests {
    private let near = NodeID(rawValue: 2)
    private let far = NodeID(rawValue: 3)

    @Test func peerWithoutAMeasuredRoundTripIsNotNearby() {
        #expect(!ProposalPacing().hasNearbyPeers([near, far], atLeast: 1))
    }

    @Test func nearbyQuorumCountsOnlyPeersWithShortRoundTrips() {
        var pacing = ProposalPacing()
        pacing.recordRoundTrip(.milliseconds(1), to: near)
        pacing.recordRoundTrip(.milliseconds(60), to: far)
        #expect(pacing.hasNearbyPeers([near, far], atLeast: 1))
        #expect(!pacing.hasNearbyPeers([near, far], atLeast: 2))
        #expect(!pacing.hasNearbyPeers([far], atLeast: 1), "the near one has not answered lately")
    }

    @Test func temporaryQueueingDelayDoesNotMakeAPeerDistant() {
        var pacing = ProposalPacing()
        pacing.recordRoundTrip(.milliseconds(1), to: near)
        for _ in 0..<100 { pacing.recordRoundTrip(.milliseconds(20), to: near) }
        #expect(pacing.hasNearbyPeers([near], atLeast: 1))
    }

    @Test func lastingHighLatencyMakesAPeerDistant() {
        var pacing = ProposalPacing()
        pacing.recordRoundTrip(.milliseconds(1), to: near)
        for _ in 0...200 { pacing.recordRoundTrip(.milliseconds(20), to: near) }
        #expect(!pacing.hasNearbyPeers([near], atLeast: 1))
    }

    @Test func batchSizeIsCappedWithANearbyQuorum() throws {
        let shard = try LoneShard()
        #expect(shard.ask(.write(SetString(key: [1], value: [1]))) != nil)
        var answered = 0
        for number in 0..<1500 {
            let mutation = Mutation.write(SetString(key: [UInt8(number % 256)], value: [1]))
            shard.server.execute(.mutation(mutation), isLocal: false) { _ in answered += 1 }
        }
        shard.run()
        #expect(answered == 1500)
        #expect(shard.applied.max() == ProposalPacing.nearbyQuorumBatchSizeMax)
    }
}
