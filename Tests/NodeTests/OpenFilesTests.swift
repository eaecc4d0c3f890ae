import DecreeNode
import Testing

@Suite struct OpenFilesTests {
    @Test(arguments: [
        (1_048_576, 1, 10_000), (10_368, 1, 10_000), (10_367, 1, 9_999), (4096, 2, 3712), (1024, 1, 656), (1024, 60, 256), (3, 1, 1),
    ])
    func clientLimitLeavesDescriptorsForFilesAndPeers(limit: Int, shards: Int, clients: Int) {
        #expect(OpenFileBudget(limit: limit).clientsMax(shards: shards, atMost: 10_000) == clients)
    }

    @Test func clientLimitLeavesDescriptorsForMonitoring() {
        #expect(OpenFileBudget(limit: 4096).clientsMax(shards: 2, monitoring: 80, atMost: 10_000) == 3632)
    }
}
