import DecreeSimulator
import Glibc

/// Counts and reports the progress of many runs.
struct Campaign {
    private let start: ContinuousClock.Instant
    private var printedAt: ContinuousClock.Instant
    private var runs = 0
    private var sum = SimulationStatistics()

    init(start: ContinuousClock.Instant) {
        self.start = start
        printedAt = start
    }

    mutating func add(_ result: SimulationResult) {
        runs += 1
        sum.add(result.statistics)
        let now = ContinuousClock.now
        guard now - printedAt > .seconds(10) else { return }
        printedAt = now
        print(progress)
        fflush(nil)
    }

    private var seconds: Double { max(0.001, (ContinuousClock.now - start) / .seconds(1)) }

    private var progress: String {
        let hours = sum.virtualHours
        let faults = sum.faults.values.reduce(0, +)
        return "\(runs) seeds, \(rounded(Double(runs) / seconds)) a second; \(rounded(hours)) virtual hours, "
            + "\(rounded(hours / seconds * 60)) a minute; \(faults) faults; \(sum.commandsAcknowledged) commands acknowledged"
    }

    func report() {
        print(progress)
        print(
            """
              local reads \(sum.localReads), refused \(sum.definiteFailures), in doubt \(sum.indeterminateFailures); \
            slots \(sum.slotsApplied), messages \(sum.messages), syncs \(sum.syncs), starts of nodes \(sum.starts), leaderships \(sum.leaderships)
              slots learnt early \(sum.earlyChoices), reads under read leases \(sum.holderReads)
              acknowledged: \(sum.commandLines.joined(separator: ", "))
              faults: \(sum.faultLines.joined(separator: ", "))
            """)
        guard sum.pairs.metCount > 0 else { return }
        print("\(sum.pairs.metCount) of \(FeaturePairs.pairCount) pairs of features have met\(runs > 1 ? ", each in so many runs" : ""):")
        for line in sum.pairs.metLines(counts: runs > 1) { print("  " + line) }
        guard runs > 1 else { return }
        print("never met:")
        for line in sum.pairs.neverMetLines { print("  " + line) }
    }

    private func rounded(_ number: Double) -> String { String((number * 100).rounded() / 100) }
}
