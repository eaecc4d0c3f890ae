import DecreeCSQLite
import DecreeSQLite
import Glibc

/// Queries about files, locks and free disk space, and the placeholder file that reserves disk space.
extension FileSystem {
    func fileIdentity(of path: String) -> FileIdentity? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return FileIdentity(device: UInt64(status.st_dev), inode: UInt64(status.st_ino))
    }

    func freeBytes(in directory: String) -> UInt64? {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { return nil }
        return UInt64(status.f_bavail) * UInt64(status.f_frsize)
    }

    func freeInodes(in directory: String) -> UInt64? {
        var status = statvfs()
        // A file system without a fixed number of inodes reports a total of 0, which means that there is no limit.
        return statvfs(directory, &status) == 0 && status.f_files > 0 ? UInt64(status.f_favail) : nil
    }

    func preallocateFile(_ path: String, byteCount: UInt64) throws(StorageError) {
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o640)
        guard descriptor >= 0 else { throw Self.errnoError("make", path) }
        defer { close(descriptor) }
        // Use `posix_fallocate`, since a sparse file would reserve no disk space. It returns its error code instead of setting `errno`.
        errno = posix_fallocate(descriptor, 0, off_t(byteCount))
        if errno == 0, ftruncate(descriptor, off_t(byteCount)) == 0 { return }
        defer { unlink(path) }
        throw Self.errnoError("make", path)
    }

    /// Turns copy-on-write off for the database's `-shm` file on btrfs, unless another program uses the file. SQLite maps that file into
    /// memory. With copy-on-write, each write to it needs a new block, and raises SIGBUS on a full disk.
    func prepareWALIndex(of database: String) {
        var status = stat()
        guard decree_is_on_btrfs(Self.parentDirectory(of: database)) != 0, stat(database, &status) == 0 else { return }
        let descriptor = open(database + "-shm", O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, status.st_mode & 0o777)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        // Each SQLite connection holds a shared lock on byte 128. If nobody holds one, truncate the file, as the first connection would.
        var lock = flock(l_type: Int16(F_WRLCK), l_whence: Int16(SEEK_SET), l_start: 128, l_len: 1, l_pid: 0)
        guard fcntl(descriptor, F_SETLK, &lock) == 0, ftruncate(descriptor, 0) == 0 else { return }
        _ = fchown(descriptor, status.st_uid, status.st_gid)
        _ = decree_disable_copy_on_write(descriptor)
    }

    func tryDeleteFile(_ path: String) -> Bool { unlink(path) == 0 }

    func lockHolders(of path: String) -> [LockHolder] {
        guard let file = fileIdentity(of: path + "-shm"), let table = Self.procFileText(of: "/proc/locks") else { return [] }
        return ProcLocksParser.lockHolderProcessIDs(of: file, inProcLocks: table, excluding: getpid()).map { process in
            let command = Self.procFileText(of: "/proc/\(process)/comm").map { $0.filter { $0 != "\n" } } ?? ""
            return LockHolder(processID: process, programName: command)
        }
    }

    /// Returns the text of a file in `/proc`, or nil if it can't be read. Such files report no size, so this reads up to a fixed limit.
    private static func procFileText(of path: String) -> String? {
        (try? FileSystem().read(path, at: 0, count: procFileBytesMax)).map { String(decoding: $0, as: UTF8.self) }
    }

    private static let procFileBytesMax = 4 << 20
}
