import DecreeProcesses
import Foundation

/// Describes the hardware and the programs that a report's figures depend on.
struct Machine {
    let testbed: Testbed

    #if DEBUG
        private static let buildWarning: String = " The load generator was not optimized."
    #else
        private static let buildWarning: String = ""
    #endif

    func description(_ drivers: [any SystemDriver]) throws -> String {
        try FileManager.default.createDirectory(atPath: testbed.directory, withIntermediateDirectories: true)
        let system: ProcessInfo = ProcessInfo.processInfo
        let model: String = text(ofFile: "/proc/cpuinfo").firstMatch(of: /model name\s*: (.+)/).map { " (\($0.1))" } ?? ""
        let kernel: OperatingSystemVersion = system.operatingSystemVersion
        let programs: [String] = try drivers.map { "\($0.name) \(try version(of: $0.program))" }
        return "\(Text.list(programs)) on one machine: \(system.activeProcessorCount) cores\(model), "
            + "\(Text.bytes(Double(system.physicalMemory))) of memory, Linux \(kernel.majorVersion).\(kernel.minorVersion), "
            + "and a disk that syncs in \(Text.seconds(try syncSeconds()))."
            + Self.buildWarning
    }

    private func version(of program: String) throws -> String {
        let path: String = testbed.directory + "/version"
        defer { unlink(path) }
        let process: ChildProcess = try ChildProcess([program, "--version"], standardError: path)
        defer { process.killAndWait() }
        _ = process.wait(seconds: 10)
        return text(ofFile: path).firstMatch(of: /\d+\.\d+\.\d+/).map { String($0.0) } ?? "(unknown version)"
    }

    /// The median time to overwrite and sync one page.
    private func syncSeconds() throws(BenchFailure) -> Double {
        let path: String = testbed.directory + "/sync"
        let file: Int32 = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw BenchFailure("can't write \(path): \(Socket.lastError)") }
        defer {
            close(file)
            unlink(path)
        }
        let page: [UInt8] = Array(repeating: 1, count: 4096)
        var times: [Double] = []
        for _ in 0..<101 {
            let start: UInt64 = Clock.now()
            guard pwrite(file, page, page.count, 0) == page.count, fdatasync(file) == 0 else {
                throw BenchFailure("can't sync \(path): \(Socket.lastError)")
            }
            times.append(Clock.seconds(Clock.now() - start))
        }
        return times.median
    }
}
