package import DecreeClusterFile
import DecreeSharding
import DecreeStatus
import Foundation
import Synchronization

/// The output of the `decree` commands. Control characters are escaped. With `--log-format json`, each line becomes an object.
///
/// Writes are unbuffered. `print` would buffer output to a file or a pipe, and flushing all streams would wait for the thread that reads
/// standard input.
package enum StandardOutput {
    private static let isReserved = Atomic<Bool>(false)
    private static let firstFailure = Mutex<ExitFailure?>(nil)

    /// The first write error. A command still finishes its work, and fails afterwards.
    package static var failure: ExitFailure? { firstFailure.withLock { $0 } }

    /// A prefix for each line of `printNow`, for when several threads report on the same kind of work.
    @TaskLocal package static var prefix: String = ""

    /// Sends all later lines to standard error.
    package static func reserveForData() { isReserved.store(true, ordering: .relaxed) }

    /// Writes `lines`, which must already contain its line feeds, including the final one.
    package static func write(lines: String) {
        let events = lines.split(separator: "\n").compactMap { LogLine.json(String($0)) }
        put(events.isEmpty ? PrintableText.lines(lines) : events.joined(separator: "\n") + "\n")
    }

    fileprivate static func put(_ text: String) {
        guard !isReserved.load(ordering: .relaxed) else { return _ = OutputFile.tryWrite(Array(text.utf8), to: STDERR_FILENO) }
        // Ignore `EPIPE`: a reader such as `head` has all that it wants.
        guard !OutputFile.tryWrite(Array(text.utf8), to: STDOUT_FILENO), errno != EPIPE else { return }
        let failure = OutputFile.failure("write", "standard output")
        firstFailure.withLock { $0 = $0 ?? failure }
    }
}

/// Prints one line immediately, even if standard output is a pipe.
package func printNow(_ text: String) {
    let line = StandardOutput.prefix + text
    StandardOutput.put((LogLine.json(line) ?? PrintableText.line(line)) + "\n")
}

package func printWarning(_ line: String) {
    let text = LogLine.json(line, isWarning: true) ?? "decree: \(PrintableText.line(line))"
    OutputFile.tryWrite(Array((text + "\n").utf8), to: STDERR_FILENO)
}
