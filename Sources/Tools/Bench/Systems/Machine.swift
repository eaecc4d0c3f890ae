import DecreeProcesses
import Foundation

/// Describes the hardware and the programs that a report's figures depend on.
package struct Machine {
    let testbed: Testbed

    package init(testbed: Testbed) { self.testbed = testbed }

    #if DEBUG
        private static let buildWarning: String = " The load generator was not optimized."
    #else
        private static let buildWarning: String = ""
    #endif

    package func description(_ drivers: [any SystemDriver]) throws -> String {
        try FileManager.default.createDirectory(atPath: testbed.directory, withIntermediateDirectories: true)
        let system = ProcessInfo.processInfo
        let model = text(ofFile: "/proc/cpuinfo").firstMatch(of: /model name\s*: (.+)/).map { " (\($0.1))" } ?? ""
        let kernel = system.operatingSystemVersion
        let programs = try drivers.map { driver in try driver.productName.map { "\($0) \(try version(of: driver.program))" } ?? driver.name
        }
        return "\(Text.list(programs.distinct)) on one machine: \(system.activeProcessorCount) cores\(model), "
            + "\(Text.bytes(Double(system.physicalMemory))) of memory, Linux \(kernel.majorVersion).\(kernel.minorVersion), "
            + "and a disk that syncs in \(Text.seconds(try syncSeconds()))."
            + Self.buildWarning
    }

    /// The text beside a system's bars, such as `etcd 3.4, timeout 1 s`.
    func label(_ driver: any SystemDriver) throws -> String {
        let release = try driver.productName.map { "\($0) \(try version(of: driver.program).replacing(/\.\d+$/, with: ""))" }
        return "\(release ?? driver.name), \(driver.failoverLabel ?? "no failover")"
    }

    private func version(of program: String) throws -> String {
        try FileManager.default.createDirectory(atPath: testbed.directory, withIntermediateDirectories: true)
        let path = testbed.directory + "/version"
        defer { unlink(path) }
        let process = try ChildProcess([program, "--version"], standardError: path)
        defer { process.killAndWait() }
        _ = process.wait(seconds: 10)
        return text(ofFile: path).firstMatch(of: /\d+\.\d+\.\d+/).map { String($0.0) } ?? "(unknown version)"
    }

    /// The median time to overwrite and sync one page.
    private func syncSeconds() throws(BenchFailure) -> Double {
        let path = testbed.directory + "/sync"
        let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw BenchFailure("can't write \(path): \(Socket.lastError)") }
        defer {
            close(file)
            unlink(path)
        }
        let page: [UInt8] = Array(repeating: 1, count: 4096)
        var times: [Double] = []
        for _ in 0..<101 {
            let start = Clock.now()
            guard pwrite(file, page, page.count, 0) == page.count, fdatasync(file) == 0 else {
                throw BenchFailure("can't sync \(path): \(Socket.lastError)")
            }
            times.append(Clock.seconds(Clock.now() - start))
        }
        return times.median
    }
}
