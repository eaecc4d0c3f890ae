import ArgumentParser
import DecreeBench
import DecreeOverview
import Testing

@Suite("The benchmarks' times")
struct TimeOptionTests {
    @Test(arguments: [("5", 5), ("0.1", 0.1), ("1e3", 1000), ("5s", 5), ("200ms", 0.2), ("1m30s", 90)] as [(String, Double)])
    func aTimeMayHaveAUnit(text: String, seconds: Double) throws { #expect(try TimeOption.seconds(text) == seconds) }

    @Test(arguments: ["", "soon", "-1", "nan", "inf", "999999d"])
    func invalidTimeOptionIsRefused(text: String) { #expect(throws: ValidationError.self) { try TimeOption.seconds(text) } }

    @Test func timeOptionsOfEachBenchmarkAcceptUnits() throws {
        func words(_ names: String...) -> [String] { names.map { "--\($0)=2s" } }
        _ = try Comparison.parse(words("seconds"))
        _ = try Overview.parse(words("seconds"))
        _ = try ClusterBenchmark.parse(words("seconds", "rest"))
        _ = try Recovery.parse(words("timeout", "away", "kill-seconds", "repair-seconds", "distance"))
        _ = try Wan.parse(words("seconds", "jitter"))
    }

    @Test func aRoundTripWithoutAUnitIsInMilliseconds() throws {
        let wan = try Wan.parse(["--rtt", "30", "0.06s", "90ms"])
        #expect([(0, 1), (0, 2), (1, 2)].map { wan.bound(.read, client: $0, leader: $1) } == [30, 60, 90])
    }
}
