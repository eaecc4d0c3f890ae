import DecreeClusterFile
import DecreeCommands
import DecreeNode
import DecreeReplica
import DecreeShardState
import Testing

@Suite struct MapPollerTests {
    @Test(arguments: [0, 1, 2]) func emptyMapIsInitializedOnlyByNodeWithNewestEpoch(peerEpoch: Int) {
        var poller = MapPoller(beginningWith: ClusterMap(epoch: ClusterMap.firstEpoch, rows: ClusterRows(values: [:])))
        _ = poller.poll()
        let step = poller.received(.outcome(.values([nil, nil, nil])), peerEpoch: peerEpoch) { _ in }
        let writes = if case .execute(.mutation, _) = step { true } else { false }
        #expect(writes == (peerEpoch <= ClusterMap.firstEpoch))
    }
}
