import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation

/// Runs each command whose cost grows with the size of its keys, while another client writes other keys on the same node and shard.
struct LargeScenario {
    let testbed: Testbed
    let driver: DecreeDriver
    let count: Int
    let record: RecordRow

    /// Measures the commands of each key type, on a new cluster for each type.
    func run(types: [LargeKey.Kind]) throws {
        var driver = driver
        // The request timeout would otherwise cut a long read short.
        driver.settings = "request-timeout: 300s\n"
        for key in LargeKey.all(count: count) where types.contains(key.type) {
            let cluster = try testbed.start(driver)
            defer { try? cluster.kill(cluster.nodes) }
            try cluster.wait("the preferred leader") { driver.leader() == 0 }
            let server = try Server(driver.endpoints[0], timeout: 900)
            var dump: [UInt8] = []
            for step in key.steps {
                let row: Measurement = try measure(cluster) { () throws -> Int in
                    switch step.action {
                    case .fill(let commands):
                        for first in stride(from: 0, to: count, by: 1000) {
                            _ = try server.sendSkippingReplies(commands(first..<min(first + 1000, count)).map(Reply.request))
                        }
                        return 0
                    case .send(let words, let expected):
                        let (number, bytes): (Int?, Int) = try server.sendSkippingReplies([Reply.request(words)])
                        guard expected == nil || number == expected else { throw BenchFailure("\(step.name) answers \(number ?? 0)") }
                        return bytes
                    case .dump:
                        dump = try server.ask(["DUMP", "a:one"]) ?? []
                        return dump.count
                    case .restore:
                        let words = ["RESTORE", "a:other", "0"].map { Array($0.utf8) } + [dump, Array("REPLACE".utf8)]
                        return try server.sendSkippingReplies([Reply.strings(words).bytes(as: .resp2)]).bytes
                    }
                }
                record("\(key.type): \(step.name)", row)
            }
        }
    }

    /// Times `command`, and measures how long it delays another client's writes. `command` returns the length of its reply.
    private func measure(_ cluster: Cluster, _ command: () throws -> Int) throws -> Measurement {
        for node in cluster.nodes { try cluster.waitUntilCurrent(node) }
        var other = driver.load(try KeySpace(count: 100, prefixes: KeySpace.prefixes("ax")), at: 0)
        // Use enough connections that no write has to wait for the previous one.
        other.clients = 64
        other.rate = 100
        other.timeout = 60
        let rounds = driver.promisedRounds(of: "shard1")
        Usage.resetPeakMemory(of: cluster.processes.values.map(\.processID))
        var seconds: Double = 0
        var bytes = 0
        let result: LoadResult = try other.run { control in
            try cluster.wait("the other client") { control.completedCount > 0 }
            seconds = try Clock.time { bytes = try command() }
            let completed = control.completedCount
            try cluster.wait("the other client") { control.completedCount > completed }
        }.result
        let figures: [Figure] = [
            Figure("takes", seconds, .seconds), Figure("longest wait", result.latency(\.max), .microseconds),
            Figure("memory", cluster.usage.peakMemory, .bytes), Figure("reply", Double(bytes), .bytes),
            Figure("elections", Int(driver.promisedRounds(of: "shard1")) - Int(rounds)),
        ]
        return Measurement(figures, errors: result.errors)
    }
}
