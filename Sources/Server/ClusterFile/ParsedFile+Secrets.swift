import DecreeEncryption
import DecreeSharding

extension ParsedFile {
    /// Whether the file has a password, or the hash of one.
    package var hasSecrets: Bool { hasPlainPasswords || possibleACLRules.contains { "#!".contains($0.first ?? " ") && $0.count == 65 } }

    var hasPlainPasswords: Bool { possibleACLRules.contains { "><".contains($0.first ?? " ") && $0.count > 1 } }

    /// Returns the file's text with these rows, for showing to clients. If it has passwords, they are hashed and the comments are dropped.
    package func redactedText(with rows: ClusterRows) -> String {
        guard hasPlainPasswords else { return rows == self.rows ? text : rows.text(withAccessOf: text) }
        return rows.text(withAccessOf: text, users: hashedUsers?.map { $0.joined(separator: " ") })
    }

    /// Whether both files have the same `tls` and users. A password equals its hash, since a file may have come from `redactedText`.
    package func hasSameAccessSettings(of other: ParsedFile) -> Bool {
        guard let hashedUsers else { return cluster.hasSameAccessSettings(of: other.cluster) }
        return cluster.encryption == other.cluster.encryption && hashedUsers == other.hashedUsers
    }

    /// Writes a new file. If it has secrets, only its owner can read it.
    package func write(to path: String) throws(ExitFailure) { try OutputFile.write(text, to: path, mode: hasSecrets ? 0o600 : 0o640) }

    private var usersText: String? { if case .text(let text, _)? = cluster.users { text } else { nil } }
    private var hashedUsers: [[String]]? { usersText.map(Self.linesWithHashedPasswords) }

    /// Splits the text of an ACL file into lines of words, and replaces each plaintext password by its hash. The result defines the same
    /// users without revealing their passwords.
    private static func linesWithHashedPasswords(of text: String) -> [[String]] {
        text.split(whereSeparator: \.isNewline).filter { line in (line.first { !$0.isWhitespace } ?? "#") != "#" }.map { line in
            line.split { $0 == " " || $0 == "\t" }.enumerated().map { index, word -> String in
                guard index >= 2, word.first == ">" || word.first == "<" else { return String(word) }
                return (word.first == ">" ? "#" : "!") + Array(word.dropFirst().utf8).withUnsafeBytes(passwordHash)
            }
        }
    }

    /// The words that may be ACL rules. Comments are included, since a commented-out line still reveals its password.
    private var possibleACLRules: [Substring] {
        let lines = (text + "\n" + (usersText ?? "")).split(whereSeparator: \.isNewline)
        return lines.flatMap { line in line.split { $0 == " " || $0 == "\t" }.drop { !$0.lowercased().hasSuffix("user") } }
    }
}
