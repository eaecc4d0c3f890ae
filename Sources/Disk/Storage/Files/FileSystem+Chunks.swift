import DecreeCSQLite
import DecreeSQLite
import Glibc

/// Reads and writes files on which SQLite holds no locks, such as snapshots. Each call opens and closes the file, which costs next to
/// nothing for chunks of 256 KiB.
extension FileSystem {
    func byteCount(of path: String) throws(StorageError) -> UInt64? {
        var status = stat()
        if stat(path, &status) == 0 { return UInt64(status.st_size) }
        guard errno == ENOENT else { throw Self.errnoError("look at", path) }
        return nil
    }

    func read(_ path: String, at offset: UInt64, count: Int) throws(StorageError) -> [UInt8] {
        try Self.withOpenFile(path, O_RDONLY) { (descriptor) throws(StorageError) in
            var failed = false
            let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, filled in
                while filled < count {
                    let got = pread(descriptor, buffer.baseAddress.map { $0 + filled }, count - filled, Int(offset) + filled)
                    failed = got < 0
                    guard got > 0 else { break }
                    filled += got
                }
            }
            if failed { throw Self.errnoError("read", path) }
            return bytes
        }
    }

    func empty(_ path: String) throws(StorageError) {
        guard truncate(path, 0) != 0 else { return try sync(path) }
        guard errno == ENOENT else { throw Self.errnoError("truncate", path) }
    }

    static let sectorBytes: Int = 512

    func readPastBadSectors(_ path: String, at offset: Int, count: Int) throws(StorageError) -> [UInt8] {
        try Self.withOpenFile(path, O_RDONLY) { (descriptor) throws(StorageError) in
            var bytes = [UInt8](repeating: 0, count: count)
            var done = 0
            var hasFailed = false
            while done < count {
                let wanted = hasFailed ? min(count - done, Self.sectorBytes - (offset + done) % Self.sectorBytes) : count - done
                let got = bytes.withUnsafeMutableBytes { pread(descriptor, $0.baseAddress?.advanced(by: done), wanted, offset + done) }
                if got == 0 { break }
                if got > 0 {
                    done += got
                } else if errno != EINTR {
                    // These errors mean a bad sector. File systems with checksums of their own differ in which of them they report.
                    guard [EIO, EBADMSG, EUCLEAN, EILSEQ, ENODATA].contains(errno) else { throw Self.errnoError("read", path) }
                    if hasFailed { done += wanted }
                    hasFailed = true
                }
            }
            return bytes
        }
    }

    func write(_ bytes: [UInt8], to path: String, at offset: UInt64) throws(StorageError) {
        try Self.withOpenFile(path, O_WRONLY | O_CREAT) { (descriptor) throws(StorageError) in
            var written = 0
            while written < bytes.count {
                let put = bytes.withUnsafeBytes {
                    pwrite(descriptor, $0.baseAddress.map { $0 + written }, bytes.count - written, Int(offset) + written)
                }
                guard put > 0 else { throw Self.errnoError("write", path) }
                written += put
            }
        }
    }

    func startWriteback(_ path: String, upTo end: UInt64) throws(StorageError) {
        let windowBytes = 8 << 20
        let start = max(Int(end) - windowBytes, 0)
        try Self.withOpenFile(path, O_WRONLY) { (descriptor) throws(StorageError) in
            let isFine: Bool =
                decree_write_back(descriptor, start, windowBytes, 0) == 0
                && (start == 0 || decree_write_back(descriptor, max(start - windowBytes, 0), min(start, windowBytes), 1) == 0)
            // Ignore the errors of a sandbox that lacks this system call. Throw a write error now, since no later sync reports it.
            guard isFine || [ENOSYS, EPERM, EINVAL].contains(errno) else { throw Self.errnoError("write", path) }
        }
    }

    func sync(_ path: String) throws(StorageError) {
        try Self.withOpenFile(path, O_WRONLY) { (descriptor) throws(StorageError) in
            guard fsync(descriptor) == 0 else { throw Self.errnoError("sync", path) }
        }
    }

    func rename(_ path: String, to other: String) throws(StorageError) {
        guard Glibc.rename(path, other) == 0 else { throw Self.errnoError("rename", path) }
    }

    func delete(_ path: String) throws(StorageError) {
        guard unlink(path) == 0 || errno == ENOENT else { throw Self.errnoError("delete", path) }
    }

    private static func withOpenFile<Result>(
        _ path: String, _ flags: Int32, _ body: (Int32) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        let descriptor = open(path, flags | O_CLOEXEC, 0o640)
        guard descriptor >= 0 else { throw errnoError("open", path) }
        defer { close(descriptor) }
        return try body(descriptor)
    }
}
