import Foundation

/// A `sqlite3` shell that keeps a database open and runs statements on request.
final class Shell {
    private let process = Process()
    private let input = Pipe()
    private let output = Pipe()

    init(_ program: String, _ database: String) throws {
        process.executableURL = URL(fileURLWithPath: program)
        process.arguments = ["-cmd", ".timeout 10000", database]
        process.standardInput = input
        process.standardOutput = output
        try process.run()
    }

    var processID: pid_t { process.processIdentifier }

    /// Runs statements that return one row, and returns it as the shell prints it.
    func row(_ statements: String) throws -> String {
        try input.fileHandleForWriting.write(contentsOf: Data((statements + "\n").utf8))
        return String(decoding: output.fileHandleForReading.availableData, as: UTF8.self).trimmingCharacters(in: .newlines)
    }

    /// Ends the shell, and with it any open transaction.
    func leave() throws {
        // A node that was started later has inherited the pipe, so closing it would not end the shell.
        try input.fileHandleForWriting.write(contentsOf: Data(".quit\n".utf8))
        try input.fileHandleForWriting.close()
        process.waitUntilExit()
    }
}
