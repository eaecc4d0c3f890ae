package import DecreeClusterFile
import DecreeProcesses
import DecreeSQLite
import DecreeStatus
import Foundation

/// Startup steps that protect a server from inherited process state: closed standard streams, signal handlers and thread limits.
package enum ProcessSetup {
    /// The command line, including the program's name. Empty if it can't be found.
    ///
    /// `CommandLine.arguments` may be empty: Swift looks for it next to `environ`, which moves if a preloaded library sets a variable.
    package static let arguments: [String] = {
        guard CommandLine.arguments.isEmpty else { return CommandLine.arguments }
        let bytes = (try? FileHandle(forReadingAtPath: "/proc/self/cmdline")?.readToEnd()) ?? Data()
        return bytes.split(separator: 0, omittingEmptySubsequences: false).dropLast().map { String(decoding: $0, as: UTF8.self) }
    }()

    /// Opens `/dev/null` on any standard stream that the parent process closed. Must run before anything else is opened: the next file
    /// would otherwise get that descriptor, and log lines would be written into it.
    package static func openStandardStreams() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            // Open standard output read-only, so that writes still fail. Otherwise a backup written to it would report success.
            _ = open("/dev/null", descriptor == STDERR_FILENO ? O_WRONLY : O_RDONLY)
        }
    }

    package static func installDefaultSignalHandlers() { DefaultSignals.install() }

    /// Exits with a one-line error if the process can't start the threads that it would hang without. Must run before the first `await`.
    package static func requireThreads() {
        // Two more threads watch signals and standard input.
        do throws(ExitFailure) { try ThreadReservation.withReservedThreads(ThreadReservation.dispatchThreadCount + 2) {} } catch {
            // Write directly, since `LineOutput` needs a thread itself.
            try? FileHandle.standardError.write(contentsOf: Data((LogLine.of(error) + "\n").utf8))
            exit(error.code)
        }
    }

    package static func checkLibraries() throws(ExitFailure) {
        if let problem = SQLiteLibrary.problem { throw .configuration(problem) }
    }

    /// Ignores signals that end a process by default, but should not end a server.
    static func ignoreSignals() {
        // With these ignored, a write to a closed pipe or past the file size limit just returns an error.
        signal(SIGPIPE, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)
        // SIGHUP is sent on log rotation, or when the terminal closes.
        signal(SIGHUP, SIG_IGN)
    }
}
