import DecreePaxos
import DecreeReplica
import Testing

@Suite struct StepWorkTests {
    private struct Table {
        var work = LongCommandStepSizer(baseWorkUnitsPerStep: 12_000)
        var now = Instant.zero

        /// One step is in flight at a time.
        mutating func run(steps: Int, unitsPerMillisecond: Int64, logMilliseconds: Int64) {
            for _ in 0..<steps {
                now = now + .milliseconds(logMilliseconds)
                work.recordEntriesGivenToTable(at: now)
                now = now + .milliseconds(Int64(work.workUnitsPerStep) / unitsPerMillisecond)
                work.recordStepsApplied(stepCount: 1, hasMore: false, at: now)
            }
        }
    }

    @Test(arguments: [(1_000, 1, 12_000), (500, 30, 12_000), (1_000, 30, 24_000), (4_000, 1, 48_000), (1_000, 500, 65_535)])
    func stepSizeAdaptsToTableSpeedAndLogLatency(speed: Int, log: Int, expected: Int) {
        var table = Table()
        table.run(steps: 1_000, unitsPerMillisecond: Int64(speed), logMilliseconds: Int64(log))
        #expect(Int(table.work.workUnitsPerStep) == expected)
    }

    @Test func stepsShrinkQuicklyWhenTheTableSlowsDown() {
        var table = Table()
        table.run(steps: 256, unitsPerMillisecond: 4_000, logMilliseconds: 1)
        #expect(table.work.workUnitsPerStep == 48_000)
        table.run(steps: 24, unitsPerMillisecond: 500, logMilliseconds: 1)
        #expect(table.work.workUnitsPerStep == 12_000)
    }
}
