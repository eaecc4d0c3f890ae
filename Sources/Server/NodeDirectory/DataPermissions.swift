import DecreeStorage
import Glibc

/// Removes other users' permissions from existing data. New files grant none, but an earlier release or a copy may have left some.
///
/// It opens no file, so SQLite keeps its locks. A failure is only a warning, since some volumes have no permissions.
package enum DataPermissions {
    /// The recursion limit, which ends a cycle of symbolic links. It is deeper than any of our layouts.
    private static let depthMax: Int = 6

    /// Restricts these entries of the directory to owner and group, recursively. Returns a warning for the first failure.
    package static func restrict(_ names: [String], in directory: String) -> String? {
        names.flatMap { pathsInTree(at: "\(directory)/\($0)", depth: depthMax) }.compactMap(restrict).first
    }

    /// Restricts one file or directory to owner and group, unless it has the sticky bit, like `/tmp`. Returns a warning if that fails.
    package static func restrict(_ path: String) -> String? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & 0o007 != 0, status.st_mode & S_ISVTX == 0,
            chmod(path, status.st_mode & 0o7770) != 0, errno != ENOENT
        else { return nil }
        return "can't protect \(path): \(String(cString: strerror(errno))); other users may read values there, so run chmod -R o= on it"
    }

    /// Lets other users reach a socket in the directory. They still can't list it.
    package static func allowTraversal(through directory: String) {
        var status = stat()
        if stat(directory, &status) == 0 { chmod(directory, status.st_mode & 0o7777 | S_IXOTH) }
    }

    private static func pathsInTree(at path: String, depth: Int) -> [String] {
        let names = depth > 0 ? (try? FileLookup.names(in: path)) ?? [] : []
        return [path] + names.flatMap { pathsInTree(at: "\(path)/\($0)", depth: depth - 1) }
    }
}
