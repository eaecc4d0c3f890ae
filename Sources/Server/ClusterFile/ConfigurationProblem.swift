/// The reason why a cluster file can't be used, on one line: where, what, and what to do about it.
package struct ConfigurationProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// The path as the user gave it.
    package let file: String
    /// Counted from 1; nil if the problem concerns the whole file.
    package let line: Int?
    package let text: String

    package init(file: String, line: Int?, text: String) {
        self.file = Self.withoutPasswords(file)
        self.line = line
        self.text = Self.withoutPasswords(text)
    }

    package var description: String {
        line.map { "\(file):\($0): \(text)" } ?? "\(file): \(text)"
    }

    /// Redacts passwords and hashes. A misplaced `user` line becomes the name or value of another field, which errors quote.
    private static func withoutPasswords(_ text: String) -> String {
        text.replacing(/(\s[<>])\S+|(\s[#!])[0-9a-f]{64}/) { "\($0.1 ?? $0.2 ?? "")…" }
    }
}
