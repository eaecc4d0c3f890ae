package import DecreeClusterFile
import DecreeProcesses
import DecreeSQLite
import DecreeStatus
import Foundation

/// Guards a server against the state that its process inherits.
package enum ProcessSetup {
    /// The command line, beginning with the program. Empty if it can't be found.
    ///
    /// Swift's runtime looks for it beside `environ`. That has moved if a preloaded library, such as libfaketime, has set a variable.
    package static let arguments: [String] = {
        guard CommandLine.arguments.isEmpty else { return CommandLine.arguments }
        let bytes: Data = (try? FileHandle(forReadingAtPath: "/proc/self/cmdline")?.readToEnd()) ?? Data()
        return bytes.split(separator: 0, omittingEmptySubsequences: false).dropLast().map { String(decoding: $0, as: UTF8.self) }
    }()

    /// Has to run before anything else is opened. The parent process may have closed the standard streams. The next file would then get one of their
    /// descriptors, and log lines would be written into it.
    package static func openStandardStreams() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // Writes to standard output still have to fail, or a backup that went nowhere would be a success.
            _ = open("/dev/null", descriptor == STDERR_FILENO ? O_WRONLY : O_RDONLY)
        }
    }

    package static func endOnSignals() { DefaultSignals.install() }

    /// Ends the process with one line if it can't start the threads without which it would hang. Has to run before the first `await`.
    package static func requireThreads() {
        // Two more threads watch signals and standard input.
        do throws(ExitFailure) { try ThreadReservation.keeping(ThreadReservation.countForDispatch + 2) {} } catch {
            // `LineOutput` needs a thread itself.
            try? FileHandle.standardError.write(contentsOf: Data((LogLine.of(error) + "\n").utf8))
            exit(error.code)
        }
    }

    package static func checkLibraries() throws(ExitFailure) {
        if let problem = SQLiteLibrary.problem { throw .configuration(problem) }
    }

    /// Ignores signals that end a process by default, although they are no reason for a server to end.
    static func ignoreSignals() {
        // With these ignored, a write to a pipe without a reader, or beyond the limit of file sizes, only fails with an error.
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
        // This signal comes when a log has been rotated, or a terminal has gone.
        signal(SIGHUP, SIG_IGN)
    }
}
