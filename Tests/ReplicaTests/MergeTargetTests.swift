import DecreePaxos
import DecreeReplica
import DecreeSharding
import Testing

/// The map gives all keys to a shard that began with a part of them.
@Suite struct MergeTargetTests {
    @Test func scriptKeyRangeWidensToMergedRangeOnceClusterMapIsKnown() throws {
        let (first, all) = (try KeyRange(text: "m.."), try KeyRange(text: "*"))
        let shard = try LoneShard(firstRange: first)
        #expect(shard.keysOfScripts == [first])
        shard.server.clusterMapBecameKnown(isDirectoryClaimed: true)
        shard.run()
        #expect(shard.keysOfScripts == [all])
    }
}
