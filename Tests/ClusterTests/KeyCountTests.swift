import DecreeProcesses
import DecreeRESP
import Synchronization
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(5))) func dbsizeCountsEachKeyOnceDuringSplitAndMerge() async throws {
        try await withCluster(try Cluster(shards: "  low: { keys: '*' }")) { cluster in
            try cluster.startAll()
            for block in 0..<20 { cluster.insist(["MSET"] + (0..<500).flatMap { ["a\(block):\($0)", "", "z\(block):\($0)", ""] }) }
            let isMoving = Atomic(true)
            let counters = [["DBSIZE"], ["EVAL", "return redis.call('DBSIZE')", "0"]].enumerated().map { node, words in
                Worker("counter") {
                    while isMoving.load(ordering: .relaxed) {
                        let reply = cluster.insist(words, at: node)
                        guard reply == .integer(20_000) else { return cluster.fail("\(words) answers \(reply.shown)") }
                    }
                }
            }
            defer {
                isMoving.store(false, ordering: .relaxed)
                for counter in counters { counter.join() }
            }
            try cluster.apply(shards: "  low: { keys: ..m }\n  high: { keys: m.., from: low }")
            try cluster.apply(shards: "  low: { keys: ..m, into: high }\n  high: { keys: '*', from: low }")
        }
    }
}
