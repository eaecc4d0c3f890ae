import Foundation
import Sharding

/// What the commands of `decree` print. Control characters are escaped.
///
/// Text leaves at once, even into a file or a pipe. `print` would buffer it there, and to flush every stream would mean to wait for a thread that
/// reads standard input.
package enum StandardOutput {
    package static func write(line: String) { put(PrintableText.line(line) + "\n") }

    /// `lines` has its own line feeds, also at its end.
    package static func write(lines: String) { put(PrintableText.lines(lines)) }

    private static func put(_ text: String) { try? FileHandle.standardOutput.write(contentsOf: Data(text.utf8)) }
}
