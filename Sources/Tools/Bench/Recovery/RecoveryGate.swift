import Foundation

/// Holds the times of recovery against a limit and against an earlier report, for `--limit` and `--baseline`.
package struct RecoveryGate {
    /// A time that a system needed in a scenario.
    private struct Subject: Hashable {
        let scenario: String
        let system: String
        let variant: String
        let figure: String
    }

    /// The part of a report's JSON that a baseline needs.
    private struct StoredReport: Decodable {
        struct Finding: Decodable {
            let scenario, system, variant: String
            let figures: [Figure]
        }

        struct Figure: Decodable {
            let name: String
            let value: Double
        }

        let findings: [Finding]
    }

    /// With fewer rounds on either side, no outcome of the rank test is rare enough to count.
    static let roundsMin: Int = 4
    /// A median must have grown by more than this factor, and by more than these seconds. Two runs on one machine differ that much.
    private static let toleratedFactor: Double = 1.15
    private static let toleratedSeconds: Double = 0.01
    private static let figureNames: [String] = ["first write", "every shard", "outage", "current after", "longest outage"]
    /// Shorter outages are reported as 0.
    private static let shortestOutage: Double = 0.02

    private let limit: Double?
    private let baseline: [Subject: [Double]]?

    init(limit: Double?, baselinePath: String?) throws(BenchFailure) {
        self.limit = limit
        baseline = try baselinePath.map(Self.times)
    }

    /// Throws unless the baseline has enough rounds of each of these trials. Otherwise the gate would pass without having compared them.
    func requireBaseline(of trials: [RecoveryPlan.Trial]) throws(BenchFailure) {
        guard let baseline else { return }
        for trial in trials where trial.driver.isGated && trial.scenario != .damage {
            let variant = trial.scenario.restartsAll ? Text.number(trial.keys) : ""
            let isPresent = baseline.contains { subject, times in
                [subject.scenario, subject.system, subject.variant] == ["\(trial.scenario)", trial.driver.name, variant]
                    && times.count >= Self.roundsMin
            }
            try require(
                isPresent,
                "baseline: it lacks \(Self.roundsMin) rounds of \(trial.scenario) for \(trial.driver.name): make it with the same options")
        }
    }

    /// One line for each time of these systems that is too long.
    func regressions(in findings: [Finding], of systems: [String]) -> [String] {
        let measured = findings.filter { systems.contains($0.system) }.flatMap { finding in
            finding.figures.filter { Self.figureNames.contains($0.name) }.map {
                (Subject(scenario: finding.scenario, system: finding.system, variant: finding.variant, figure: $0.name), $0.value)
            }
        }
        return measured.map(\.0).distinct.compactMap { subject in
            let times = measured.filter { $0.0 == subject }.map(\.1)
            let size = subject.variant.isEmpty ? "" : ", \(subject.variant) keys"
            let fact = "\(subject.system), \(subject.scenario)\(size): \(subject.figure) \(Text.seconds(times.median))"
            if let limit, times.median > limit { return "\(fact), over the limit of \(Text.seconds(limit))" }
            let floor = subject.figure.hasSuffix("outage") ? Self.shortestOutage : 0
            guard let former = baseline?[subject], Self.isSlower(times, than: former.map { max($0, floor) }) else { return nil }
            return "\(fact), and \(Text.seconds(former.median)) in the baseline"
        }
    }

    /// Whether the median has grown beyond the tolerance, and the rounds' spread does not explain that. The second is Mann and Whitney's
    /// rank test at two standard deviations, which assumes nothing about the shape of the spread.
    package static func isSlower(_ times: [Double], than former: [Double]) -> Bool {
        guard times.median > max(former.median * toleratedFactor, former.median + toleratedSeconds) else { return false }
        let slowerPairs = times.reduce(0) { sum, time in sum + former.count { time > $0 } }
        let pairs = Double(times.count * former.count)
        return Double(slowerPairs) - pairs / 2 > 2 * (pairs * Double(times.count + former.count + 1) / 12).squareRoot()
    }

    private static func times(inReport path: String) throws(BenchFailure) -> [Subject: [Double]] {
        guard let bytes = FileManager.default.contents(atPath: path) else { throw .usage("baseline: \(path) can't be read") }
        guard let report = try? JSONDecoder().decode(StoredReport.self, from: bytes) else {
            throw .usage("baseline: \(path) is not a report that --json has written")
        }
        var times: [Subject: [Double]] = [:]
        for finding in report.findings {
            for figure in finding.figures where figureNames.contains(figure.name) {
                let subject = Subject(scenario: finding.scenario, system: finding.system, variant: finding.variant, figure: figure.name)
                times[subject, default: []].append(figure.value)
            }
        }
        return times
    }
}
