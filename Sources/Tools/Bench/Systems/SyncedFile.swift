// Several modules include the header of `stat`, and the compiler may attribute its fields to this module.
import CDispatch
import CoreFoundation
import Foundation

/// The synced state of a server's file or directory. For a file it stores only the synced bytes that were overwritten since, so its cost
/// grows with the writes and not with the file's size.
final class SyncedFile {
    struct Identity: Hashable {
        private let device: dev_t
        private let inode: ino_t

        /// Identifies the file or directory at `path`. Nil if there is none, or if it is a special file.
        init?(_ path: String) {
            var status = stat()
            guard stat(path, &status) == 0, [S_IFREG, S_IFDIR].contains(status.st_mode & S_IFMT) else { return nil }
            device = status.st_dev
            inode = status.st_ino
        }
    }

    private static let blockBytes = 4096

    /// An open descriptor, which keeps the file readable after its deletion, and keeps its inode number from being reused.
    private let descriptor: Int32
    private var syncedSize = 0
    /// The synced contents of the blocks that were overwritten since, by block number.
    private var overwrittenBlocks: [Int: [UInt8]] = [:]
    /// The durable entries of a directory.
    var entries: [String: SyncedFile] = [:]

    /// Opens the file or directory at `path`. Returns nil if it no longer exists.
    init?(_ path: String) throws(BenchFailure) {
        let opened = open(path, O_RDONLY | O_CLOEXEC)
        if opened < 0, errno == ENOENT { return nil }
        guard opened >= 0 else { throw BenchFailure("can't cut the power: \(path): \(Socket.lastError)") }
        descriptor = opened
    }

    deinit {
        close(descriptor)
    }

    /// A path that leads to this file, even after a rename.
    var procPath: String { "/proc/self/fd/\(descriptor)" }
    var isDirectory: Bool { status.st_mode & S_IFMT == S_IFDIR }
    var isDeleted: Bool { status.st_nlink == 0 }
    var hasSeveralNames: Bool { !isDirectory && status.st_nlink > 1 }

    func recordSync() {
        syncedSize = status.st_size
        overwrittenBlocks = [:]
    }

    /// Saves the synced bytes of a range that is about to change.
    func saveSyncedBytes(from start: Int, count: Int) {
        guard start < syncedSize, count > 0 else { return }
        let last = start + min(count, syncedSize - start) - 1
        for block in start / Self.blockBytes...last / Self.blockBytes where overwrittenBlocks[block] == nil {
            overwrittenBlocks[block] = read(at: block * Self.blockBytes, count: Self.blockBytes)
        }
    }

    /// Recreates the synced state at a path that does not exist yet. As after a reboot, the page cache then holds none of it.
    func restore(at path: String) throws {
        func check(_ succeeds: Bool) throws(BenchFailure) {
            guard succeeds else { throw BenchFailure("can't cut the power: \(path): \(Socket.lastError)") }
        }
        guard !isDirectory else {
            try check(mkdir(path, status.st_mode & 0o777) == 0)
            for (name, file) in entries { try file.restore(at: "\(path)/\(name)") }
            return
        }
        try check(isDeleted || linkat(AT_FDCWD, procPath, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0)
        let target = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, status.st_mode & 0o777)
        try check(target >= 0)
        defer { close(target) }
        func write(_ bytes: [UInt8], at offset: Int) throws { try check(pwrite(target, bytes, bytes.count, offset) == bytes.count) }
        if isDeleted {
            for offset in stride(from: 0, to: syncedSize, by: 1 << 20) { try write(read(at: offset, count: 1 << 20), at: offset) }
        }
        for (block, bytes) in overwrittenBlocks { try write(bytes, at: block * Self.blockBytes) }
        try check(ftruncate(target, min(syncedSize, lseek(target, 0, SEEK_END))) == 0 && fsync(target) == 0)
        posix_fadvise(target, 0, 0, POSIX_FADV_DONTNEED)
    }

    private var status: stat {
        var status = stat()
        fstat(descriptor, &status)
        return status
    }

    private func read(at offset: Int, count: Int) -> [UInt8] {
        Array(unsafeUninitializedCapacity: count) { bytes, filled in filled = max(0, pread(descriptor, bytes.baseAddress, count, offset)) }
    }
}
