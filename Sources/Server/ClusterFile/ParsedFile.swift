package import DecreeSharding
import Foundation

/// A valid cluster file: as text, as a description, and as the map's rows.
package struct ParsedFile: Sendable {
    package let text: String
    package let cluster: ClusterDescription
    package let rows: ClusterRows

    /// Parses and validates `text`. `name` is the file name that error messages use.
    package init(text: String, name: String = "the new cluster file") throws(ExitFailure) {
        do { cluster = try ClusterFile.parse(text, file: name) } catch { throw .configuration("\(error)") }
        self.text = text
        rows = ClusterRows(text: text)
    }

    package init(path: String) throws(ExitFailure) {
        let text: String
        do { text = try FileText.read(path) } catch { throw .configuration("\(error)") }
        try self.init(text: text, name: path)
    }

    /// Returns the file with the `new` rows. Its comments and formatting are kept, provided that each changed row is on one line.
    package func with(_ new: ClusterRows, name: String) throws(ExitFailure) -> ParsedFile {
        guard new != rows else { return self }
        var lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(String.init)
        if lines.last == "" { lines.removeLast() }
        let order = new.listedKeys
        for key in new.keys(changedSince: rows) {
            let previous = order.firstIndex(of: key).flatMap { $0 > 0 ? Self.index(of: order[$0 - 1], in: lines) : nil }
            let own = Self.index(of: key, in: lines)
            let isSetting = key.hasPrefix("settings/")
            let indent = isSetting ? "" : (own ?? previous).map { String(lines[$0].prefix { $0 == " " }) } ?? "  "
            let start = own ?? (isSetting ? nil : previous.map { $0 + 1 }) ?? lines.count
            let line = new.values[key].map { ["\(indent)\(key.drop { $0 != "/" }.dropFirst()): \($0)"] } ?? []
            lines.replaceSubrange(start..<start + (own == nil ? 0 : 1), with: line)
        }
        let edited = try? ParsedFile(text: lines.joined(separator: "\n") + "\n")
        if let edited, edited.rows == new, edited.cluster.hasSameAccessSettings(of: cluster) { return edited }
        return try ParsedFile(text: new.text(withAccessOf: text), name: name)
    }

    private static func index(of key: String, in lines: [String]) -> Int? {
        let parts = key.split(separator: "/", maxSplits: 1)
        guard parts[0] != "settings" else { return lines.firstIndex { $0.hasPrefix("\(parts[1]):") } }
        let list = lines.drop { !$0.hasPrefix("\(parts[0]):") }.dropFirst()
        return list.firstIndex { $0.drop { $0 == " " }.hasPrefix("\(parts[1]):") }
    }

    /// Replaces the file at `path`, and keeps the old one as `.former`.
    package func store(at given: String) throws(ExitFailure) {
        // Replace a symbolic link's target, and not the link.
        let path = URL(fileURLWithPath: given).resolvingSymlinksInPath().path
        // Keep the old file's permissions, unless the new file introduces plaintext passwords, for which they may be too open.
        var former = stat()
        let keepsMode = stat(path, &former) == 0 && (!hasPlainPasswords || (try? ParsedFile(path: path))?.hasPlainPasswords == true)
        let file = try OutputFile(path, mode: keepsMode ? former.st_mode & 0o777 : 0o600)
        try file.write(Array(text.utf8))
        // Some file systems have no hard links, so the former file is copied.
        guard let formerBytes = FileManager.default.contents(atPath: path) else { throw OutputFile.failure("read", path) }
        let copy = try OutputFile(path + ".former", mode: former.st_mode & 0o777)
        try copy.write(Array(formerBytes))
        try copy.finish()
        try file.finish()
    }
}
