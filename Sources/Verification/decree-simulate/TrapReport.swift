import DecreeSimulator
import Glibc
import Synchronization

/// Prints the replay command when a failed invariant ends the process.
enum TrapReport {
    static let replayPrefix = "to see this again: "
    /// The address of the text. It is a number because an atomic pointer can't be shared.
    private static let text = Atomic<UInt>(0)

    static func isRunning(_ options: SimulationOptions) {
        let text = strdup("\ntrapped: the process would have ended here\n\(replayPrefix)\(options.replayCommand)\n")
        free(UnsafeMutablePointer<CChar>(bitPattern: Self.text.exchange(UInt(bitPattern: text), ordering: .acquiringAndReleasing)))
    }

    private static let transcript = Mutex<[String]>([])
    private static let transcriptMax = 400

    /// Keeps a line of the transcript. Only for a process that runs a single simulation.
    static func note(_ line: String) {
        transcript.withLock { transcript in
            transcript.append(line)
            if transcript.count > 2 * transcriptMax { transcript.removeFirst(transcriptMax) }
        }
    }

    static func install() {
        for number in [SIGTRAP, SIGILL, SIGSEGV, SIGABRT] {
            signal(number) { number in
                TrapReport.print()
                signal(number, SIG_DFL)
                raise(number)
            }
        }
    }

    /// Prints the report. This is not async-signal-safe, which is acceptable because the process is about to end.
    private static func print() {
        for line in transcript.withLock({ $0.suffix(transcriptMax) }) { Swift.print(line) }
        fflush(nil)
        if let text = UnsafePointer<CChar>(bitPattern: text.load(ordering: .acquiring)) { _ = write(STDERR_FILENO, text, strlen(text)) }
    }
}
