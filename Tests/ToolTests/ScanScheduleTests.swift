import DecreeImport
import Testing

@Suite struct ScanScheduleTests {
    private var now = ContinuousClock.now
    private var schedule: ScanSchedule

    init() { schedule = ScanSchedule(at: now) }

    /// Simulates following a source that does not report a write count.
    @discardableResult private mutating func follow(seconds: Int, hasChanges: Bool = false) -> (polls: Int, scans: Int) {
        var counts = (polls: 0, scans: 0)
        for _ in 0..<seconds {
            now += .seconds(1)
            guard schedule.isPollDue(at: now, isCuttingOver: false) else { continue }
            counts.polls += 1
            schedule.recordPoll(at: now)
            guard schedule.isScanDue(at: now) else { continue }
            counts.scans += 1
            schedule.recordScan(from: now, to: now, hasChanges: hasChanges)
        }
        return counts
    }

    @Test mutating func idleImportSourceIsPolledAndScannedLessOften() {
        #expect(follow(seconds: 40).scans <= 6)
        follow(seconds: 43_200)
        #expect(follow(seconds: 86_400) == (polls: 1440, scans: 6))
    }

    @Test mutating func changeInSourceResetsScanBackoff() {
        follow(seconds: 100)
        follow(seconds: 160, hasChanges: true)
        #expect(follow(seconds: 10, hasChanges: true).scans == 10)
    }

    @Test mutating func aCutOverDoesNotWaitForTheBackoff() {
        follow(seconds: 1000)
        #expect(schedule.isPollDue(at: now + .seconds(1), isCuttingOver: true))
    }
}
