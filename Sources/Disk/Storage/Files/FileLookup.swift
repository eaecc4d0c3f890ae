package import DecreeSQLite
import Glibc

/// Asks whether files are there. An error is never absence: `FileManager.fileExists` also denies a file behind a missing permission, or on a
/// failing disk.
package enum FileLookup {
    package static func exists(_ path: String) throws(StorageError) -> Bool {
        if access(path, F_OK) == 0 { return true }
        guard errno == ENOENT || errno == ENOTDIR else { throw FileSystem.failure("look at", path) }
        return false
    }

    /// False only if the file is known to be absent. It suits a caller that goes on to open the file, and then meets the error.
    package static func mayExist(_ path: String) -> Bool { (try? exists(path)) ?? true }

    /// The names in a directory, ascending. They are empty if there is no such directory.
    package static func names(in directory: String) throws(StorageError) -> [String] {
        guard !directory.isEmpty, try exists(directory + "/") else { return [] }
        return try FileSystem().names(in: directory).filter { $0 != "." && $0 != ".." }.sorted()
    }
}
