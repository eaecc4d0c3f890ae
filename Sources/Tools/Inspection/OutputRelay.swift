import DecreeClusterFile
import Foundation

/// Passes the output of the `sqlite3` shell on to a file. The shell itself ignores a write that fails, so on a full disk it would exit
/// with 0 after a part of the answer.
struct OutputRelay {
    /// The end of the pipe that the shell writes.
    let input: Int32
    private let output: Int32

    /// Nil unless standard output is a file or a device. The shell has to see a terminal itself, and a pipe has a reader that reports.
    static func ifNeeded() throws(ExitFailure) -> OutputRelay? {
        guard isatty(STDOUT_FILENO) == 0, lseek(STDOUT_FILENO, 0, SEEK_CUR) >= 0 else { return nil }
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0, ends.allSatisfy({ fcntl($0, F_SETFD, FD_CLOEXEC) == 0 }) else {
            throw OutputFile.failure("make", "a pipe for sqlite3")
        }
        return OutputRelay(input: ends[1], output: ends[0])
    }

    /// Returns when the shell, which runs by now, has closed its end. After a failure, its next write ends it.
    func run() throws(ExitFailure) {
        close(input)
        defer { close(output) }
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while case let count = read(output, &buffer, 64 << 10), count != 0 {
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw OutputFile.failure("read", "the output of sqlite3") }
            try OutputFile.write(Array(buffer[..<count]), to: STDOUT_FILENO, named: "standard output")
        }
    }
}
