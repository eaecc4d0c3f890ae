import DecreeGateway
import DecreeNode
import NIOCore
import Testing

@Suite struct TrafficHistoryTests {
    /// The sample at 9 s comes from a cached report, and that at 20 s is left out.
    @Test func steadyLoadHasSameRateAtIrregularSampleTimes() {
        var (history, metrics) = (TrafficHistory(), CommandLatencyMetrics(shardCount: 1))
        for second in 0...25 {
            if [0, 5, 9, 15, 25].contains(second) { history.add(metrics, at: .uptimeNanoseconds(0) + .seconds(Int64(second))) }
            for _ in 0..<10 { metrics.add(nanoseconds: 1000, .write, shard: 0) }
        }
        let traffic = history.report(shardNames: ["all"])
        #expect(traffic.steps.map(\.commandsPerSecond) == [10, 10, 10, 10])
        #expect(traffic.recent.commandsPerSecond == 10)
        #expect(traffic.shards["all"]?.commandsPerSecond == 10)
    }
}
