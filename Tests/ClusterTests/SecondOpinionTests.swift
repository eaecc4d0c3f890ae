import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    /// Runs once, or with consecutive seeds for `DECREE_MINUTES` minutes.
    @Test("answers as Redis does", .enabled(if: RedisServer.program != nil, "no Redis is installed"))
    func secondOpinionFromRedisMatchesReplies() async throws {
        let environment = ProcessInfo.processInfo.environment
        let first = TestSeeds.first
        let deadline = Deadline(60 * (environment["DECREE_MINUTES"].flatMap { Double($0) } ?? 0))
        for seed in first... {
            let cluster = try Cluster(shards: SecondOpinionRun.layouts[0])
            try await withCluster(cluster) { try SecondOpinionRun($0, seed: seed).run() }
            if deadline.hasPassed || cluster.hasFailed { break }
        }
    }

    @Test func replyComparisonToleratesOnlyDeclaredDifferences() {
        func list(_ words: String...) -> Reply { .array(words.map { .bulk(Array($0.utf8)) }) }
        #expect(!ReplyComparison([]).agree(list("a", "b"), list("b", "a")))
        #expect(ReplyComparison([.unordered]).agree(list("a", "b"), list("b", "a")))
        #expect(!ReplyComparison([.unordered]).agree(list("a", "b"), list("a", "b", "b")))
        #expect(ReplyComparison([.pairs]).agree(list("a", "1", "b", "2"), list("b", "2", "a", "1")))
        #expect(!ReplyComparison([.pairs]).agree(list("a", "1", "b", "2"), list("a", "2", "b", "1")))
        #expect(!ReplyComparison([]).agree(.integer(5_000), .integer(5_001)))
        #expect(ReplyComparison([.seconds]).agree(.integer(5_000), .integer(5_001)))
        #expect(!ReplyComparison([.milliseconds]).agree(.integer(-1), .integer(-2)))
        #expect(!ReplyComparison([]).agree(.error("ERR one"), .error("ERR other")))
    }
}
