import DecreeExplorer
import Glibc
import Synchronization

/// Prints the trace when a failed invariant of the core ends the program.
enum TrapReport {
    /// The address of the running exploration, or 0 if there is none.
    private static let address = Atomic<UInt>(0)

    static func isRunning(_ exploration: Exploration) {
        address.store(UInt(bitPattern: Unmanaged.passUnretained(exploration).toOpaque()), ordering: .relaxed)
    }

    static func isOver() { address.store(0, ordering: .relaxed) }

    static func install() {
        for number in [SIGTRAP, SIGILL, SIGSEGV, SIGABRT] {
            signal(number) { number in
                // If the handler raises this signal again, the program ends immediately.
                signal(number, SIG_DFL)
                TrapReport.print()
                _exit(1)
            }
        }
    }

    /// Prints the trace. This is not async-signal-safe, which is acceptable because the process is about to end.
    private static func print() {
        guard let place = UnsafeRawPointer(bitPattern: address.load(ordering: .relaxed)) else { return }
        let exploration = Unmanaged<Exploration>.fromOpaque(place).takeUnretainedValue()
        Swift.print("\na shortest way to an invariant that does not hold (named above):")
        for line in exploration.storySoFar { Swift.print(line) }
        Swift.print("to see this again: decree-explore \(exploration.scenario.name)")
        fflush(nil)
    }
}
