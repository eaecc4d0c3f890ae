import Glibc

/// Emulates default signal actions. The kernel applies none to process 1 of a container, so that process would ignore SIGTERM.
package enum DefaultSignals {
    /// If this is process 1, makes it exit on the signals that end any other process.
    package static func install() {
        guard getpid() == 1 else { return }
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { restore(number) }
    }

    /// Restores the signal's default action of ending the process. Process 1 exits with the code that a shell reports for the signal.
    package static func restore(_ number: Int32) {
        if getpid() == 1 { signal(number) { _exit(128 + $0) } } else { signal(number, SIG_DFL) }
    }
}
