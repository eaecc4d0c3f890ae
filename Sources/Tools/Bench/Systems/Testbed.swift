import DecreeProcesses
import Foundation

/// What a benchmark needs to start servers on this machine.
package struct Testbed {
    let program: String
    package private(set) var directory: String
    package var syncDelay: SyncDelay?
    /// The memory limit of each server, including the page cache for its files. Nil sets no limit.
    var memoryBytes: Int?
    /// Reports progress, from any thread.
    package let say: @Sendable (String) -> Void
    /// Called with the report so far after each measurement, so that an interrupted benchmark keeps its figures.
    package var save: (FindingReport) -> Void

    /// Turns the address of a running node into an endpoint, with the user's login and TLS.
    package var reach: (String) throws -> Endpoint = { try Endpoint($0) }

    package init(
        program: String, directory: String, syncDelay: SyncDelay? = nil, say: @escaping @Sendable (String) -> Void,
        save: @escaping (FindingReport) -> Void = { _ in }
    ) {
        self.program = program
        self.directory = directory
        self.syncDelay = syncDelay
        self.say = say
        self.save = save
    }

    /// Runs a benchmark in a new folder of the directory. Removes the folder afterwards, even if the program is interrupted.
    package func run(_ benchmark: (Testbed) throws -> FindingReport) throws -> FindingReport {
        var template = Array("\(directory)/decree-bench-\(String(repeating: "X", count: 6))".utf8CString)
        guard mkdtemp(&template) != nil else { throw BenchFailure("can't make a folder in \(directory): \(Socket.lastError)") }
        let path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let interruptions = WatchedSignals([SIGINT, SIGTERM]) { number in
            Self.remove(path)
            DefaultSignals.restore(number)
            kill(getpid(), number)
        }
        defer {
            Self.remove(path)
            interruptions.release()
        }
        var inFolder = self
        inFolder.directory = path
        return try benchmark(inFolder)
    }

    /// A copy that uses a subfolder, as a second cluster of the same system needs.
    func inSubfolder(_ name: String) -> Testbed {
        var testbed = self
        testbed.directory += "/\(name)"
        return testbed
    }

    /// Adds a measurement to the report, prints it, and saves the report.
    func record(
        _ measured: Measurement, _ scenario: String, _ system: String, size: Int? = nil, round: Int = 1, in report: inout FindingReport
    ) {
        report.add(measured, scenario, system, size: size, round: round)
        save(report)
        say("    \([scenario, system, measured.variant].filter { !$0.isEmpty }.joined(separator: ", ")): \(measured.line)")
    }

    /// Removes a folder. It retries, because servers that are still running may create more files.
    private static func remove(_ path: String) {
        for _ in 0..<100 where FileManager.default.fileExists(atPath: path) { try? FileManager.default.removeItem(atPath: path) }
    }

    /// Returns a new cluster that accepts writes.
    func start(_ driver: any SystemDriver, mayLosePower: Bool = false) throws -> Cluster {
        let cluster = try Cluster(driver, on: self, mayLosePower: mayLosePower)
        try cluster.startAll()
        try cluster.waitUntilWritable()
        return cluster
    }

    /// What each report says about the testbed.
    var notes: [String] {
        let delay = syncDelay.map { "Each fsync and fdatasync of each server is delayed by \($0)." }
        let memory = memoryBytes.map { "Each server has \($0 >> 20) MiB of memory, with the kernel's cache of its files." }
        return [delay, memory].compactMap(\.self)
    }

    static func subtitle(rounds: Int, isRemote: Bool = false) -> String {
        let local = "\(ProcessInfo.processInfo.activeProcessorCount) processors, all servers and clients on one machine"
        return "\(isRemote ? "A running cluster" : local), every write synced before it is "
            + "answered; \(rounds == 1 ? "one round" : "medians of \(rounds) rounds")."
    }
}
