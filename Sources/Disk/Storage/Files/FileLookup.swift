package import DecreeSQLite
import Glibc

/// Checks whether files exist, and throws if that can't be determined. `FileManager.fileExists` would instead return false for a missing
/// permission or a failing disk.
package enum FileLookup {
    package static func exists(_ path: String) throws(StorageError) -> Bool {
        if access(path, F_OK) == 0 { return true }
        guard errno == ENOENT || errno == ENOTDIR else { throw FileSystem.errnoError("look at", path) }
        return false
    }

    /// Like `exists`, but an error counts as true. That suits a caller that goes on to open the file, and then gets the error itself.
    package static func mayExist(_ path: String) -> Bool { (try? exists(path)) ?? true }

    /// Returns the sorted names in a directory, or none if the directory does not exist.
    package static func names(in directory: String) throws(StorageError) -> [String] {
        guard !directory.isEmpty, try exists(directory + "/") else { return [] }
        return try FileSystem().names(in: directory).filter { $0 != "." && $0 != ".." }.sorted()
    }
}
