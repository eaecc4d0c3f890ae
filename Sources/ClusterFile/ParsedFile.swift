import Foundation
package import Sharding

/// A valid cluster file: as text, as a description, and as the map's rows.
package struct ParsedFile: Sendable {
    package let text: String
    package let cluster: ClusterDescription
    package let rows: ClusterRows

    /// `name` is the one that errors use.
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

    /// Replaces the file at `path`, and keeps the old one as `.former`.
    package func store(at path: String) throws(ExitFailure) {
        // The file may hold hashes of passwords.
        var former = stat()
        let file = try OutputFile(path, mode: stat(path, &former) == 0 ? former.st_mode & 0o777 : 0o600)
        try file.write(Array(text.utf8))
        unlink(path + ".former")
        guard link(path, path + ".former") == 0 else { throw OutputFile.failure("keep the former cluster file as", path + ".former") }
        try file.finish()
    }
}
