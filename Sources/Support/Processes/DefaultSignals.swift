import Glibc

/// The kernel takes no default action for process 1 of a container, so that process would ignore SIGTERM.
package enum DefaultSignals {
    /// Lets process 1 end on the signals that end any other process.
    package static func install() {
        guard getpid() == 1 else { return }
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { restore(number) }
    }

    /// The signal ends the process from now on. Process 1 exits with the code that a shell reports for it.
    package static func restore(_ number: Int32) {
        if getpid() == 1 { signal(number) { _exit(128 + $0) } } else { signal(number, SIG_DFL) }
    }
}
