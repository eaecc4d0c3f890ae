import DecreeBench
import DecreeProcesses
import Foundation
import Testing

@Suite("Delayed syncs")
struct SlowDiskTests {
    @Test("A delay keeps its length", arguments: [1, 750, 1_000_000])
    func syncDelayConvertsMicrosecondsToNanoseconds(count: Int) throws {
        #expect(try SyncDelay(microseconds: count)?.nanoseconds == UInt64(count) * 1000)
    }

    @Test("Zero is no delay")
    func zeroMeansNoSyncDelay() throws { #expect(try SyncDelay(microseconds: 0) == nil) }

    @Test("Other times are wrong usage", arguments: [-1000, 2_000_000])
    func outOfRangeSyncDelayIsUsageError(count: Int) {
        #expect(#expect(throws: BenchFailure.self) { try SyncDelay(microseconds: count) }?.isUsageError == true)
    }

    @Test("Each sync of a launched process succeeds after the delay", .enabled(if: canDelay), arguments: [[], ["--data"]])
    func eachSyncOfLaunchedProcessIsDelayed(options: [String]) throws {
        let disk = try slowDisk(milliseconds: 20)
        let start: UInt64 = Clock.now()
        #expect(try launch(["sync"] + options + [file, file, file], on: disk).wait(seconds: 60) == .exited(0))
        #expect(Clock.now() - start >= 60_000_000)
        #expect(disk.totals.count == 3)
    }

    @Test("Other calls, and the syncs of other processes, do not wait", .enabled(if: canDelay))
    func otherCallsAndOtherProcessesAreNotDelayed() throws {
        let disk = try slowDisk(milliseconds: 1)
        #expect(try launch(["cat", file], on: disk).wait(seconds: 60) == .exited(0))
        #expect(try ChildProcess(["sync", file], standardError: "/dev/null").wait(seconds: 60) == .exited(0))
        #expect(disk.totals.count == 0)
    }

    @Test("Syncs wait concurrently, and a killed process holds up no other", .enabled(if: canDelay))
    func delayedSyncsOverlapAndKilledProcessBlocksNoOther() throws {
        let disk = try slowDisk(milliseconds: 1000)
        let processes: [ChildProcess] = try (0..<4).map { _ in try launch(["sync"] + Array(repeating: file, count: 100), on: disk) }
        defer { for process in processes { process.killAndWait() } }
        #expect(Deadline(60).wait { disk.totals.peakWaitingSyncs == 4 })
        for process in processes { process.killAndWait() }
        #expect(try launch(["sync", file], on: disk).wait(seconds: 60) == .exited(0))
    }

    @Test("A kernel that refuses the filter is named in one line", .enabled(if: canDelay))
    func refusedSeccompFilterGivesOneLineError() throws {
        // A thread can have only one filter with a listener, and a new thread inherits its creator's.
        let failure: String? = try slowDisk(milliseconds: 1).launch {
            do {
                _ = try slowDisk(milliseconds: 1)
                return nil
            } catch {
                return "\(error)"
            }
        }
        #expect(failure?.hasPrefix("can't delay syncs: seccomp: Device or resource busy") == true)
        #expect(failure?.contains("\n") == false)
    }

    private func launch(_ words: [String], on disk: DiskSupervisor) throws -> ChildProcess {
        try disk.launch { try ChildProcess(words, standardError: "/dev/null") }
    }
}

/// A file to sync. Syncing needs no write permission.
private let file: String = #filePath

/// Whether the kernel is new enough, and no container's seccomp filter interferes. This does not rely on the code under test.
let canDelay: Bool = {
    let system = ProcessInfo.processInfo
    let status: String = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
    return system.isOperatingSystemAtLeast(OperatingSystemVersion(majorVersion: 5, minorVersion: 19, patchVersion: 0))
        && status.contains("Seccomp:\t0")
}()

private func slowDisk(milliseconds: Int) throws -> DiskSupervisor {
    try DiskSupervisor(delay: SyncDelay(microseconds: milliseconds * 1000))
}
