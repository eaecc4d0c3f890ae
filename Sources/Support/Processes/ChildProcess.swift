import Foundation
import Synchronization

/// A child process whose output goes to files. `poll` and `wait` reap it, so that no zombie remains.
package final class ChildProcess: Sendable {
    package enum ExitStatus: Hashable, Sendable {
        case exited(Int32)
        case signaled(Int32)
    }

    package let processID: Int32
    private let exitStatus = Mutex<ExitStatus?>(nil)

    /// Appends standard output and standard error to one file.
    package init(_ arguments: [String], standardError: String, input: Int32? = nil) throws {
        processID = try ProcessSpawner.start(arguments, input: input, output: .file(standardError))
    }

    /// How the process ended; nil while it runs.
    package func poll() -> ExitStatus? {
        exitStatus.withLock { exitStatus in
            var status: Int32 = 0
            guard exitStatus == nil, waitpid(processID, &status, WNOHANG) == processID else { return exitStatus }
            exitStatus = status & 0x7F == 0 ? .exited((status >> 8) & 0xFF) : .signaled(status & 0x7F)
            return exitStatus
        }
    }

    /// Waits for the end of the process, for at most `seconds`.
    package func wait(seconds: Double) -> ExitStatus? { Deadline(seconds).wait(pollMilliseconds: 2) { poll() != nil } ? poll() : nil }

    /// Sends a signal, unless the process has ended.
    package func signal(_ number: Int32) {
        exitStatus.withLock { exitStatus in
            if exitStatus == nil { kill(processID, number) }
        }
    }

    /// Sends SIGSTOP, and waits until all threads have stopped. On a busy machine they may run on for milliseconds after the signal.
    package func pause() {
        signal(SIGSTOP)
        _ = Deadline(30).wait(pollMilliseconds: 1) {
            var state = siginfo_t()
            return poll() != nil || waitid(P_PID, id_t(processID), &state, WSTOPPED | WNOHANG | WNOWAIT) == 0 && state.si_signo == SIGCHLD
        }
    }

    @discardableResult
    package func killAndWait() -> ExitStatus? {
        signal(SIGKILL)
        return wait(seconds: 30)
    }
}

/// Looks up other programs in `PATH`. They may not be installed.
package enum Program {
    package static func path(of name: String) -> String? {
        let folders = (ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin").components(separatedBy: ":")
        let paths = name.contains("/") ? [name] : (folders + ["/usr/sbin", "/sbin"]).map { $0 + "/" + name }
        return paths.first { FileManager.default.isExecutableFile(atPath: $0) }
    }
}
