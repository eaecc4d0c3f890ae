import DecreeClusterFile
import Foundation

/// Relays the output of the `sqlite3` shell to a file, a terminal or a non-blocking pipe. The shell ignores failed writes, so on a full
/// disk it would exit with 0 after a partial answer. Older shells also print raw control bytes, which a terminal would interpret.
struct OutputRelay {
    /// The end of the pipe that the shell writes to.
    let input: Int32
    private let output: Int32

    /// Creates a relay if one is needed. A blocking pipe needs none, since its reader reports errors. An interactive shell gets none, since
    /// it needs the terminal for line editing.
    static func ifNeeded(isInteractive: Bool) throws(ExitFailure) -> OutputRelay? {
        let mayFailUnseen = lseek(STDOUT_FILENO, 0, SEEK_CUR) >= 0 || fcntl(STDOUT_FILENO, F_GETFL) & O_NONBLOCK != 0
        guard isatty(STDOUT_FILENO) == 1 ? !isInteractive : mayFailUnseen else { return nil }
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0, ends.allSatisfy({ fcntl($0, F_SETFD, FD_CLOEXEC) == 0 }) else {
            throw OutputFile.failure("make", "a pipe for sqlite3")
        }
        return OutputRelay(input: ends[1], output: ends[0])
    }

    /// Copies the running shell's output until the shell closes the pipe. If this throws, the shell's next write terminates the shell.
    func run() throws(ExitFailure) {
        close(input)
        defer { close(output) }
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        var filter = isatty(STDOUT_FILENO) == 1 ? TerminalFilter() : nil
        while true {
            let count = read(output, &buffer, 64 << 10)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw OutputFile.failure("read", "the output of sqlite3") }
            try OutputFile.write(filter?.escape(buffer[..<count]) ?? Array(buffer[..<count]), to: STDOUT_FILENO, named: "standard output")
            if count == 0 { return }
        }
    }
}
