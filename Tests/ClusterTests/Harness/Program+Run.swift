import DecreeProcesses
import Foundation

/// A step of a test could not be carried out.
struct HarnessFailure: Error, CustomStringConvertible {
    let description: String
}

extension Program {
    /// Runs a program until it exits, or kills it after `seconds`.
    static func run(_ arguments: [String], seconds: Double = 30) throws -> (ending: ChildProcess.ExitStatus, output: String) {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("decree-output-\(UUID().uuidString)").path
        defer { unlink(file) }
        let process = try ChildProcess(arguments, standardError: file)
        let ending = process.wait(seconds: seconds) ?? process.killAndWait() ?? .signaled(SIGKILL)
        return (ending, (try? String(contentsOfFile: file, encoding: .utf8)) ?? "")
    }

    /// Runs statements in a read-only `sqlite3` shell, and returns their rows.
    static func sqlite(_ file: String, _ statements: [String]) throws -> String {
        let (ending, output) = try run(["sqlite3", "-readonly", "-cmd", ".timeout 10000", file] + statements)
        guard ending == .exited(0) else { throw HarnessFailure(description: "\(file): \(output)") }
        return output
    }
}
