import DecreePaxos
import DecreeSharding
import Testing

/// The map gives all keys to a shard that began with a part of them.
@Suite struct MergeTargetTests {
    @Test(arguments: [FeatureLevel.v2, .v3]) func scriptsSeeTheMergedKeyRangeOnceTheLogRecordsARange(level: FeatureLevel) throws {
        let (first, all) = (try KeyRange(text: "m.."), try KeyRange(text: "*"))
        let shard = try LoneShard(supportedLevel: level, firstRange: first)
        #expect(shard.keysOfScripts == [first])
        shard.run()
        #expect(shard.keysOfScripts == [level == .v3 ? all : first])
    }
}
