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

    func preallocateFile(_ path: String, byteCount: UInt64) -> Bool {
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // Allocate the blocks with `posix_fallocate`, since a sparse file would reserve no disk space.
        if posix_fallocate(descriptor, 0, off_t(byteCount)) == 0, ftruncate(descriptor, off_t(byteCount)) == 0 { return true }
        unlink(path)
        return false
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

    /// Reads a whole file and passes it to `chunk`, 1 MiB at a time. No SQLite connection of this process may have the file open, since
    /// closing the descriptor would drop its locks.
    static func readChunks(of path: String, _ chunk: ([UInt8]) -> Void) throws(StorageError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw errnoError("open", path) }
        defer { close(descriptor) }
        while true {
            var isRead = true
            let bytes = [UInt8](unsafeUninitializedCapacity: 1 << 20) { buffer, count in
                let got = Glibc.read(descriptor, buffer.baseAddress, buffer.count)
                isRead = got >= 0
                count = max(0, got)
            }
            guard isRead else { throw errnoError("read", path) }
            if bytes.isEmpty { return }
            chunk(bytes)
        }
    }
}
