import DecreeSimulator
import Testing

/// A run with a fault at one call.
private struct Trial {
    let call: DiskCall
    let options: SimulationOptions
    let result: SimulationResult

    init(_ sweep: CallSweep, _ call: DiskCall) {
        self.call = call
        options = sweep.options(withFaultAt: call)
        result = simulate(options)
    }

    var hasEnded: Bool { !result.endings.isEmpty }
}

/// `decree-simulate each-call` tries every call. These tests try a few, at regular intervals.
@Suite("A fault at each call of a disk in turn")
struct CallSweepTests {
    private static let callsMax = 500

    private func outcomes(_ kind: PlannedFault.Kind, _ scenario: Scenario, step: Int) -> [Trial] {
        // With the first seeds, the node makes too few writes.
        let sweep = CallSweep(kind: kind, scenario: scenario, node: 3, seed: kind == .full ? 3 : 1)
        let calls = Array(sweep.calls().prefix(Self.callsMax))
        #expect(calls.count == Self.callsMax)
        return stride(from: 0, to: calls.count, by: step).map { Trial(sweep, calls[$0]) }
    }

    /// The error may also come after SQLite has returned its answer, while the statement ends.
    @Test func ioErrorEndsProcessWithMessageAndLosesNothing() {
        for outcome in outcomes(.error, .service, step: 42) {
            #expect(outcome.result.violations.isEmpty, "\(outcome.options.replayCommand)")
            // A failed write of the ledger's mark only makes the mark lag.
            let isMark = outcome.call.path.hasSuffix("ledger.sqlite-end")
            #expect(outcome.hasEnded != isMark, "\(outcome.call.action) of \(outcome.call.path) fails")
        }
    }

    @Test(arguments: [PlannedFault.Kind.powerLoss, .full])
    func powerLossOrFullDiskLosesNothing(kind: PlannedFault.Kind) {
        for outcome in outcomes(kind, .service, step: 76) {
            #expect(outcome.result.violations.isEmpty, "\(outcome.options.replayCommand)")
        }
    }

    /// Covers every disk call from the first received chunk to the last step of the installation, including calls for other files.
    @Test(arguments: [PlannedFault.Kind.powerLoss, .error])
    func snapshotReceiveAndInstallSurviveDiskFaults(kind: PlannedFault.Kind) {
        // With some seeds, the node catches up from its peers' logs, and needs no snapshot.
        var sweep = CallSweep(kind: kind, scenario: .laggard, node: 3, seed: 1)
        var calls = sweep.calls().span(of: "snapshots/")
        for seed in 2...UInt64(20) where !calls.contains(where: { $0.path.contains("adopting") }) {
            sweep = CallSweep(kind: kind, scenario: .laggard, node: 3, seed: seed)
            calls = sweep.calls().span(of: "snapshots/")
        }
        #expect(calls.contains { $0.path.contains("incoming") } && calls.contains { $0.path.contains("adopting") })
        for index in stride(from: 0, to: calls.count, by: max(1, calls.count / 18) * 3) {
            let outcome = Trial(sweep, calls[index])
            #expect(outcome.result.violations.isEmpty, "\(outcome.options.replayCommand)")
            // `integrity_check` reports unreadable pages as damage. The replica then refuses the snapshot and requests it again.
            if !outcome.call.changesDisk, outcome.call.path.contains("adopting") { continue }
            #expect(outcome.hasEnded, "\(outcome.call.action) of \(outcome.call.path) fails, and the process goes on")
        }
    }
}
