import ArgumentParser
import DecreeBench
import Foundation
import Testing

@Suite("The recovery benchmark")
struct RecoveryTests {
    @Test(arguments: [
        (["--server", "false {port}"], "has no {dir}"),
        (["--server", "false {dir}"], "the port is unknown"),
        (["--server", "false {dir}", "--server-port", "70000"], "1 to 65535"),
        (["--server", "A=1 'no such' {dir} {port}"], "'no such' is not an executable"),
        (["--server", "false '{dir} {port}"], "not closed"),
        (["--server", "cd {dir} && false {port}"], "no shell"),
        (["--server", "false {dir} {port}", "--server-name", "Decree", "--systems", "decree"], "has that name"),
        (["--server", "false {dir} {port}", "--scenarios", "frozen"], "needs failover"),
        (["--server-port", "1"], "only with --server"),
        (["--repair-seconds", "0"], "above 0"),
        (["--program", "no such"], "'no such' is not an executable"),
        (["--baseline", "report.json"], "needs --rounds 4"),
        (["--baseline", "/etc/passwd", "--rounds", "4", "--systems", "decree"], "is not a report"),
        (["--kill", "true"], "only with --endpoint"),
        (["--endpoint", "127.0.0.1:1"], "give --kill and --start"),
        (["--endpoint", "127.0.0.1:1", "--kill", "true", "--start", "true"], "write {node} or {host}"),
        (["--endpoint", "127.0.0.1:1", "--systems", "etcd"], "not with --systems"),
    ])
    func invalidRecoveryOptionsAreRefused(words: [String], complaint: String) {
        let testbed = Testbed(program: "/bin/false", directory: NSTemporaryDirectory(), say: { _ in })
        let failure = #expect(throws: BenchFailure.self) { try testbed.run(Recovery.parse(words).run) }
        #expect(failure?.description.contains(complaint) == true)
    }

    @Test(arguments: [
        ([0.26, 0.25, 0.27, 0.24, 0.28], true), ([0.21, 0.22, 0.215, 0.225, 0.22], false), ([0.18, 0.3, 0.19, 0.4, 0.35], false),
    ])
    func gateFailsOnlyIfTheSpreadDoesNotExplainALongerMedian(times: [Double], isSlower: Bool) {
        #expect(RecoveryGate.isSlower(times, than: [0.2, 0.19, 0.21, 0.205, 0.195]) == isSlower)
    }

    @Test(arguments: [(100, 0.001, false), (80, 0.001, true), (100, 0.5, true)])
    func lowThroughputOrHighLatencyGivesOverloadWarning(writes: Int, seconds: Double, isOverloaded: Bool) throws {
        var recorder = Recorder(now: 0, warmUp: 0, seconds: 1, interval: 1)
        for _ in 0..<writes { recorder.recordSuccess(.write, dueAt: 0, at: Clock.nanoseconds(seconds)) }
        let point = recorder.closeElapsedIntervals(Clock.second)
        #expect((OverloadCheck.warning(in: [try #require(point)], rate: 100, roundTrip: 0) != nil) == isOverloaded)
    }
}
