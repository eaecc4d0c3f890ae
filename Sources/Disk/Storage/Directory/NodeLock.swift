package import DecreeSQLite
import Glibc

/// Keeps other processes out of a node's directory. It holds a lock on the file `LOCK` there for as long as this value lives, or until
/// it is released.
package final class NodeLock: Sendable {
    /// -1 if there is nothing to lock.
    private let descriptor: Int32

    /// A start may write this much before it opens a replica, such as the cluster file.
    private static let startBytes: UInt64 = 128 << 10

    private static var isDiskFull: Bool { errno == ENOSPC || errno == EDQUOT }

    /// Makes the directory if there is none. On a full disk it gives up the reserve.
    package init(directory: String) throws(StorageError) {
        // Every change of a directory begins here, also in a program that embeds a node.
        if let problem = SQLiteLibrary.problem { throw StorageError(.other, problem) }
        try FileSystem().makeDirectory(directory)
        let path = directory + "/LOCK"
        let reserve: String = DiskReserve.path(in: directory)
        var descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        if descriptor < 0, Self.isDiskFull {
            unlink(reserve)
            descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        }
        guard descriptor >= 0 else { throw FileSystem.failure("open", path) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            defer { close(descriptor) }
            guard errno == EWOULDBLOCK else { throw FileSystem.failure("lock", path) }
            throw StorageError(.inUse, "\(directory) is in use by \(Self.holder(descriptor)): one node, one directory")
        }
        if FileSystem().freeBytes(in: directory) ?? .max < Self.startBytes { unlink(reserve) }
        let line = Array("\(getpid())\n".utf8)
        if ftruncate(descriptor, 0) != 0 || pwrite(descriptor, line, line.count, 0) != line.count {
            guard Self.isDiskFull else {
                defer { close(descriptor) }
                throw FileSystem.failure("write", path)
            }
            // The number only serves a message. The writes that follow need the reserve.
            unlink(reserve)
        }
        self.descriptor = descriptor
    }

    /// Keeps a node from starting while files are read, and writes nothing. Without a `LOCK` no node has ever run there, and nothing is locked.
    package init(reading directory: String) throws(StorageError) {
        let path = directory + "/LOCK"
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            if errno == ENOENT { return }
            throw FileSystem.failure("open", path)
        }
        // The lock is shared. Others may read as well, and network file systems allow no exclusive lock on a file that is open for reading only.
        guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
            guard errno == EWOULDBLOCK else { throw FileSystem.failure("lock", path) }
            throw StorageError(.inUse, "\(directory) is in use by \(Self.holder(descriptor)): stop it first")
        }
    }

    /// The caller has closed the files.
    package func release() {
        if descriptor >= 0 { flock(descriptor, LOCK_UN) }
    }

    deinit {
        if descriptor >= 0 { close(descriptor) }
    }

    private static func holder(_ descriptor: Int32) -> String {
        var bytes = [UInt8](repeating: 0, count: 20)
        let count = pread(descriptor, &bytes, bytes.count, 0)
        let digits = bytes.prefix(max(count, 0)).prefix { $0 != UInt8(ascii: "\n") }
        guard let process = Int32(String(decoding: digits, as: UTF8.self)) else { return "another process" }
        // A process that only reads does not write its process id. And the id may be that of a process in another container.
        return kill(process, 0) == 0 || errno == EPERM ? "process \(process)" : "process \(process), or by decree verify"
    }
}
