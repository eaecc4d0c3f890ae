import Glibc
import Synchronization

/// A fuzzer's input, and how to reproduce it.
struct Attempt: CustomStringConvertible, Sendable {
    let target: Fuzzer.Target
    let seed: UInt64
    /// The input's number within its round.
    var number: Int = 0
    var input: [UInt8] = []

    var description: String {
        let text = input.map { byte in
            0x20..<0x7F ~= byte && byte != UInt8(ascii: "\\")
                ? String(UnicodeScalar(byte)) : "\\x" + String(0x100 + Int(byte), radix: 16).dropFirst()
        }
        let test = "fuzz" + target.rawValue.prefix(1).uppercased() + target.rawValue.dropFirst()
        return
            "\(target), seed \(seed), input \(number): \(text.joined())\nto repeat it: DECREE_FUZZ_SEED=\(seed) make test ONLY=\(test)\n"
    }
}

/// A trap ends the process before any test can report. So a signal handler prints what each running fuzzer was trying.
enum TrapReport {
    private struct State {
        var attempts: [Fuzzer.Target: Attempt] = [:]
        /// The runtime's own handlers, which print the backtrace.
        var previous: [Int32: sigaction] = [:]
    }

    private static let state = Mutex<State>(State())

    static func begin(_ attempt: Attempt) {
        state.withLock { state in
            if state.previous.isEmpty { state.previous = install() }
            state.attempts[attempt.target] = attempt
        }
    }

    static func end(_ target: Fuzzer.Target) { state.withLock { $0.attempts[target] = nil } }

    private static func install() -> [Int32: sigaction] {
        var previous: [Int32: sigaction] = [:]
        for number in [SIGTRAP, SIGILL, SIGSEGV, SIGBUS, SIGFPE, SIGABRT] {
            var action = sigaction()
            var old = sigaction()
            action.__sigaction_handler.sa_handler = { TrapReport.handle($0) }
            action.sa_flags = SA_ONSTACK
            sigaction(number, &action, &old)
            previous[number] = old
        }
        return previous
    }

    /// Prints the inputs being tried. This is not async-signal-safe, but the process ends anyway. When it returns, the fault happens again
    /// under the previous handler.
    private static func handle(_ number: Int32) {
        signal(number, SIG_DFL)
        state.withLockIfAvailable { state in
            for attempt in state.attempts.values {
                let text = "signal \(number) while fuzzing \(attempt)"
                _ = write(STDERR_FILENO, text, text.utf8.count)
            }
            if var old = state.previous[number] { sigaction(number, &old, nil) }
        }
    }
}
