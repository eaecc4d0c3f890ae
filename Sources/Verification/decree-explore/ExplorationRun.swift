import ArgumentParser
import DecreeExplorer
import Glibc

/// Explores one scenario, and prints its progress.
struct ExplorationRun {
    private let exploration: Exploration
    private let maxStates: Int
    private let start = ContinuousClock.now
    private let processorStart = Self.processorSeconds

    init(_ scenario: Scenario, maxStates: Int) {
        exploration = Exploration(scenario)
        self.maxStates = maxStates
    }

    /// Runs the exploration, and returns whether it was complete.
    func finish() throws -> Bool {
        let scenario = exploration.scenario
        print("\(scenario.name): \(scenario.summary)\n  \(scenario.allowance)")
        fflush(nil)
        TrapReport.isRunning(exploration)
        defer { TrapReport.isOver() }
        var printedAt = start
        let outcome = exploration.run(statesMax: maxStates) { exploration in
            guard ContinuousClock.now - printedAt > .seconds(10) else { return }
            printedAt = ContinuousClock.now
            print("  … \(figures)")
            fflush(nil)
        }
        print("  \(figures)")
        return try Self.report(outcome, of: scenario.name)
    }

    /// Like `finish()`, for a protocol between two shards.
    static func finish(_ exploration: LogExploration, maxStates: Int) throws -> Bool {
        print("\(exploration.name): \(exploration.summary)")
        fflush(nil)
        let result = try exploration.run(statesMax: maxStates)
        print("  \(result.stateCount) states, depth \(result.depth), \(result.transitions) transitions")
        return try report(result.outcome, of: exploration.name)
    }

    private static func report(_ outcome: Exploration.Outcome, of name: String) throws -> Bool {
        switch outcome {
        case .complete:
            print("  complete, no violation")
            return true
        case .notComplete(let reason):
            print("  NOT complete: \(reason); no violation so far")
            return false
        case .violated(let example):
            print("\na shortest way to a violation, of \(example.eventCount) events:")
            for line in example.lines { print(line) }
            print("\nviolated: \(example.property)\nto see this again: decree-explore \(name)")
            throw ExitCode.failure
        }
    }

    private var figures: String {
        let seconds = max(0.001, (ContinuousClock.now - start) / .seconds(1))
        let replicas = exploration.replicaStateCounts.map { "\($0)" }.joined(separator: " + ")
        return "\(exploration.stateCount) states, depth \(exploration.depth), \(exploration.transitions) transitions, "
            + "\(rounded(seconds)) s (\(rounded(Self.processorSeconds - processorStart)) s of one core), "
            + "\(Int(Double(exploration.stateCount) / seconds)) states/s "
            + "(\(replicas) of single replicas, \(exploration.messageCount) messages)"
    }

    private static var processorSeconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    private func rounded(_ number: Double) -> String { "\((number * 10).rounded() / 10)" }
}
