import Foundation
import Sharding

/// The output of the `decree` commands. Control characters are escaped.
///
/// Writes are unbuffered. `print` would buffer output to a file or a pipe, and flushing all streams would wait for the thread that reads standard input.
package enum StandardOutput {
    /// `lines` has its own line feeds, also at its end.
    package static func write(lines: String) { put(PrintableText.lines(lines)) }

    fileprivate static func put(_ text: String) { try? FileHandle.standardOutput.write(contentsOf: Data(text.utf8)) }
}

/// Prints one line at once, even if standard output is a pipe.
package func printNow(_ line: String) { StandardOutput.put(PrintableText.line(line) + "\n") }

/// For a command whose standard output is its result.
func printWarning(_ line: String) { try? FileHandle.standardError.write(contentsOf: Data("decree: \(PrintableText.line(line))\n".utf8)) }
