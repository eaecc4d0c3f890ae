import Bench
import Foundation
import Processes
import Testing

@Suite("Delayed syncs")
struct SlowDiskTests {
    @Test("A delay has a unit", arguments: [("2ms", 2_000_000), ("0.5ms", 500_000), ("750us", 750_000), ("1s", 1_000_000_000)])
    func parsed(text: String, nanoseconds: Int) throws { #expect(try SyncDelay.parse(text)?.nanoseconds == UInt64(nanoseconds)) }

    @Test("Zero is no delay", arguments: ["0", "0ms"])
    func zero(text: String) throws { #expect(try SyncDelay.parse(text) == nil) }

    @Test("Other text is wrong usage", arguments: ["", "2", "ms", "-1ms", "2s", "nanms", "infs", "2 ms", "1ns", "1e-9us"])
    func refused(text: String) {
        #expect(#expect(throws: BenchFailure.self) { try SyncDelay.parse(text) }?.isUsage == true)
    }

    @Test("Each sync of a launched process succeeds after the delay", .enabled(if: canDelay), arguments: [[], ["--data"]])
    func delayed(options: [String]) throws {
        let disk: SlowDisk = try slowDisk("20ms")
        let start: UInt64 = Clock.now()
        #expect(try launch(["sync"] + options + [file, file, file], on: disk).wait(seconds: 60) == .exited(0))
        #expect(Clock.now() - start >= 60_000_000)
        #expect(disk.totals.count == 3)
    }

    @Test("Other calls, and the syncs of other processes, do not wait", .enabled(if: canDelay))
    func untouched() throws {
        let disk: SlowDisk = try slowDisk("1ms")
        #expect(try launch(["cat", file], on: disk).wait(seconds: 60) == .exited(0))
        #expect(try ChildProcess(["sync", file], standardError: "/dev/null").wait(seconds: 60) == .exited(0))
        #expect(disk.totals.count == 0)
    }

    @Test("Syncs wait concurrently, and a killed process holds up no other", .enabled(if: canDelay))
    func concurrent() throws {
        let disk: SlowDisk = try slowDisk("1s")
        let processes: [ChildProcess] = try (0..<4).map { _ in try launch(["sync"] + Array(repeating: file, count: 100), on: disk) }
        defer { for process in processes { process.killAndWait() } }
        #expect(Deadline(60).wait { disk.totals.mostAtOnce == 4 })
        for process in processes { process.killAndWait() }
        #expect(try launch(["sync", file], on: disk).wait(seconds: 60) == .exited(0))
    }

    @Test("A kernel that refuses the filter is named in one line", .enabled(if: canDelay))
    func unavailable() throws {
        // A thread can have only one filter with a listener, and a new thread inherits its creator's.
        let failure: String? = try slowDisk("1ms").launch {
            do {
                _ = try slowDisk("1ms")
                return nil
            } catch {
                return "\(error)"
            }
        }
        #expect(failure?.hasPrefix("can't delay syncs: seccomp: Device or resource busy") == true)
        #expect(failure?.contains("\n") == false)
    }

    private func launch(_ words: [String], on disk: SlowDisk) throws -> ChildProcess {
        try disk.launch { try ChildProcess(words, standardError: "/dev/null") }
    }
}

/// Any file can be synced, also without the right to write it.
private let file: String = #filePath

/// Whether the kernel is new enough, and no container's filter is in the way. It does not ask the code under test.
private let canDelay: Bool = {
    let system: ProcessInfo = ProcessInfo.processInfo
    let status: String = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
    return system.isOperatingSystemAtLeast(OperatingSystemVersion(majorVersion: 5, minorVersion: 19, patchVersion: 0))
        && status.contains("Seccomp:\t0")
}()

private func slowDisk(_ delay: String) throws -> SlowDisk { try SlowDisk(#require(try SyncDelay.parse(delay))) }
