package import DecreeSQLite
import Glibc

/// Keeps other processes out of a node's directory. It holds a lock on the file `LOCK` there for as long as this value lives, or until
/// it is released.
package final class NodeDirectoryLock: Sendable {
    /// The descriptor of the `LOCK` file, or -1 if `init(reading:)` found no such file.
    private let descriptor: Int32

    /// The free disk space that a starting node needs for its small files, such as the cluster file. With less, it deletes `RESERVE`, the
    /// file that holds disk space back for emergencies.
    private static let freeBytesMinAtStartup: UInt64 = 128 << 10

    private static var lastErrorIsDiskFull: Bool { errno == ENOSPC || errno == EDQUOT }

    /// Locks the directory exclusively, and creates it if needed. On a full disk it gets space by deleting the placeholder file `RESERVE`.
    package init(directory: String) throws(StorageError) {
        // Refuse an unsuitable SQLite library here, since no writer can bypass this place: every program that changes a node's directory
        // takes this lock first, even one that embeds a node.
        if let problem = SQLiteLibrary.problem { throw StorageError(.other, problem) }
        try FileSystem().makeDirectory(directory)
        let path = directory + "/LOCK"
        let reserve: String = DiskReserve.path(in: directory)
        var descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        if descriptor < 0, Self.lastErrorIsDiskFull {
            unlink(reserve)
            descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        }
        guard descriptor >= 0 else { throw FileSystem.errnoError("open", path) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            defer { close(descriptor) }
            guard errno == EWOULDBLOCK else { throw FileSystem.errnoError("lock", path) }
            throw StorageError(.inUse, "\(directory) is in use by \(Self.describeLockOwner(descriptor)): one node, one directory")
        }
        if FileSystem().freeBytes(in: directory) ?? .max < Self.freeBytesMinAtStartup { unlink(reserve) }
        let line = Array("\(getpid())\n".utf8)
        if ftruncate(descriptor, 0) != 0 || pwrite(descriptor, line, line.count, 0) != line.count {
            guard Self.lastErrorIsDiskFull else {
                defer { close(descriptor) }
                throw FileSystem.errnoError("write", path)
            }
            // The disk is full. Go on without writing the process id, which only serves an error message. Delete the reserve file, to free
            // space for the writes that follow.
            unlink(reserve)
        }
        self.descriptor = descriptor
    }

    /// Takes a shared lock, which keeps a node from starting while a tool reads its files. It writes nothing. If there is no `LOCK` file,
    /// no node has ever run there, and nothing is locked.
    package init(reading directory: String) throws(StorageError) {
        let path = directory + "/LOCK"
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return }
            throw FileSystem.errnoError("open", path)
        }
        // Take a shared lock, so that several tools can read at the same time. Also, network file systems refuse an exclusive lock on a
        // read-only descriptor.
        guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
            guard errno == EWOULDBLOCK else { throw FileSystem.errnoError("lock", path) }
            throw StorageError(.inUse, "\(directory) is in use by \(Self.describeLockOwner(descriptor)): stop it first")
        }
    }

    /// Unlocks the directory. The caller must have closed its files first, since another process may open them from now on.
    package func release() {
        if descriptor >= 0 { flock(descriptor, LOCK_UN) }
    }

    deinit {
        if descriptor >= 0 { close(descriptor) }
    }

    private static func describeLockOwner(_ descriptor: Int32) -> String {
        var bytes = [UInt8](repeating: 0, count: 20)
        let count = pread(descriptor, &bytes, bytes.count, 0)
        let digits = bytes.prefix(max(count, 0)).prefix { $0 != UInt8(ascii: "\n") }
        guard let process = Int32(String(decoding: digits, as: UTF8.self)) else { return "another process" }
        // If the process id in the file is not in use, the lock belongs to a read-only tool, which writes no id, or to a process in another
        // container.
        return kill(process, 0) == 0 || errno == EPERM ? "process \(process)" : "process \(process), or by decree verify"
    }
}
