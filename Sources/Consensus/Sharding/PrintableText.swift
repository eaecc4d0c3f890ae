/// Escapes text for a log or a terminal. Names and messages come from users, and must not start a new line, move the cursor or reorder what
/// is shown.
///
/// Backslashes are not escaped, so escaping a text twice is harmless.
package enum PrintableText {
    /// Escapes text for one line. A control character is shown as `\xNN`, or as `\uNNNN` if it is not ASCII.
    package static func line(_ text: String) -> String {
        replacingControls(in: text) { $0.isASCII ? "\\x" + hexDigits($0, 2) : "\\u" + hexDigits($0, 4) }
    }

    /// Like `line`, but keeps line feeds.
    package static func lines(_ text: String) -> String {
        replacingControls(in: text) { $0 == "\n" ? "\n" : line(String($0)) }
    }

    /// Escapes an encoded JSON document without changing its meaning. The JSON encoder escapes only the control characters below U+0020.
    package static func json(_ text: String) -> String {
        text.utf8.allSatisfy { $0 < 0x7F } ? text : replacingControls(in: text) { $0 < " " ? String($0) : "\\u" + hexDigits($0, 4) }
    }

    private static func replacingControls(in text: String, with replacement: (Unicode.Scalar) -> String) -> String {
        guard text.unicodeScalars.contains(where: isControl) else { return text }
        var result = ""
        for scalar in text.unicodeScalars {
            if isControl(scalar) { result += replacement(scalar) } else { result.unicodeScalars.append(scalar) }
        }
        return result
    }

    /// True for C0, DEL and C1, and for Unicode's line separator, paragraph separator and bidirectional overrides.
    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F...0x9F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }

    private static func hexDigits(_ scalar: Unicode.Scalar, _ count: Int) -> String {
        String(String(0x1_0000 + scalar.value, radix: 16).suffix(count))
    }
}
