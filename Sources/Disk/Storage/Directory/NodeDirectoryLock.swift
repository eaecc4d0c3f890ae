package import DecreeSQLite
import Glibc

/// Keeps other processes out of a node's directory, for as long as this value lives, or until it is released.
///
/// It locks the directory itself, since a lock file could be deleted. It also locks the file `LOCK`, which holds the process ID: shell
/// commands in the manual wait for that lock, and a network file system shares only locks on files with other machines.
package final class NodeDirectoryLock: Sendable {
    /// The locked file descriptors of the directory and of its `LOCK` file. Either is left out if it could not be opened.
    private let descriptors: [Int32]

    /// The free disk space that a starting node needs for its small files, such as the cluster file. With less, it deletes `RESERVE`, the
    /// file that holds disk space back for emergencies.
    private static let freeBytesMinAtStartup: UInt64 = 128 << 10

    private static var lastErrorIsDiskFull: Bool { errno == ENOSPC || errno == EDQUOT }

    /// Locks the directory exclusively, and creates it if needed. On a full disk it gets space by deleting the placeholder file `RESERVE`.
    package init(directory: String) throws(StorageError) {
        // Check the SQLite library here because no writer can skip this code: every program that changes a node's directory, even one that
        // embeds a node, takes this lock first.
        if let problem = SQLiteLibrary.problem { throw StorageError(.other, problem) }
        try FileSystem().makeDirectory(directory)
        let (path, reserve) = (directory + "/LOCK", DiskReserve.path(in: directory))
        descriptors = try Self.lock(directory, as: LOCK_EX, advice: "one node, one directory") {
            let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
            guard descriptor < 0, Self.lastErrorIsDiskFull else { return descriptor }
            unlink(reserve)
            return open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
        }
        if FileSystem().freeBytes(in: directory) ?? .max < Self.freeBytesMinAtStartup { unlink(reserve) }
        let line = Array("\(getpid())\n".utf8)
        guard let file = descriptors.last, ftruncate(file, 0) != 0 || pwrite(file, line, line.count, 0) != line.count else { return }
        guard Self.lastErrorIsDiskFull else { throw FileSystem.errnoError("write", path) }
        // The disk is full. Continue without recording the process ID, and delete the reserve file to free space for later writes.
        unlink(reserve)
    }

    /// Takes a shared lock, which keeps a node from starting while tools read its files. It writes nothing.
    package init(reading directory: String) throws(StorageError) {
        descriptors = try Self.lock(directory, as: LOCK_SH, advice: "stop it first") { open(directory + "/LOCK", O_RDONLY | O_CLOEXEC) }
    }

    /// Unlocks the directory. The caller must have closed its files first, since another process may open them from now on.
    package func release() {
        for descriptor in descriptors { flock(descriptor, LOCK_UN) }
    }

    deinit {
        for descriptor in descriptors { close(descriptor) }
    }

    /// Locks the directory and then its `LOCK` file, and returns their descriptors. In this order, a refused process creates no file.
    private static func lock(_ directory: String, as mode: Int32, advice: String, openFile: () -> Int32) throws(StorageError) -> [Int32] {
        var descriptors: [Int32] = []
        func add(_ descriptor: Int32, _ path: String, isOptional: Bool) throws(StorageError) {
            guard descriptor >= 0 else {
                guard mode == LOCK_SH, errno == ENOENT || errno == EACCES && isOptional else { throw FileSystem.errnoError("open", path) }
                return
            }
            descriptors.append(descriptor)
            guard flock(descriptor, mode | LOCK_NB) != 0 else { return }
            if errno == EWOULDBLOCK {
                throw StorageError(.inUse, "\(directory) is in use by \(describeLockOwner(of: directory)): \(advice)")
            }
            // A failure to lock the directory itself is tolerated, since some network file systems can't lock directories.
            if !isOptional { throw FileSystem.errnoError("lock", path) }
        }
        do throws(StorageError) {
            try add(open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), directory, isOptional: true)
            try add(openFile(), directory + "/LOCK", isOptional: false)
        } catch {
            for descriptor in descriptors { close(descriptor) }
            throw error
        }
        return descriptors
    }

    private static func describeLockOwner(of directory: String) -> String {
        let digits = (try? FileSystem().read(directory + "/LOCK", at: 0, count: 20))?.prefix { $0 != UInt8(ascii: "\n") } ?? []
        guard let process = Int32(String(decoding: digits, as: UTF8.self)) else { return "another process" }
        // If the process id in the file is not in use, the lock belongs to a read-only tool, which writes no id, or to a process in another
        // container.
        return kill(process, 0) == 0 || errno == EPERM ? "process \(process)" : "process \(process), or by decree verify"
    }
}
