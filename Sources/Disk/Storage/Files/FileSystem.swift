import DecreeSQLite
import Glibc

/// `StorageFileSystem` on the operating system's files. Never open, rename or delete an open database file with it: that would drop
/// SQLite's locks or lose writes (docs/internals/files.md, rules 2 and 3).
struct FileSystem: StorageFileSystem {
    func makeDirectory(_ path: String) throws(StorageError) {
        guard mkdir(path, 0o750) == 0 || errno == EEXIST else { throw Self.errnoError("make directory", path) }
        // Sync the parent even if the directory existed before. The process that made it may have ended before it synced the name.
        let parent = Self.parentDirectory(of: path)
        guard access(parent, R_OK) != 0 else { return try syncDirectory(parent) }
        // The parent is unreadable and can't be opened for `fsync`, so sync all file systems. Skip that if the parent is not writable
        // either, since this process can't have created the directory then.
        if access(parent, W_OK) == 0 { Glibc.sync() }
    }

    static func parentDirectory(of path: String) -> String {
        var parent = path[...]
        while parent.count > 1, parent.hasSuffix("/") { parent = parent.dropLast() }
        let end = parent.lastIndex(of: "/")
        return end.map { $0 == parent.startIndex ? "/" : String(parent[..<$0]) } ?? "."
    }

    func names(in directory: String) throws(StorageError) -> [String] {
        guard let stream = opendir(directory) else { throw Self.errnoError("list directory", directory) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            // `readdir` returns nil both at the end and on an error. Only `errno` tells them apart, so clear it first.
            errno = 0
            guard let entry = readdir(stream) else { break }
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) { String(cString: UnsafeRawPointer($0).assumingMemoryBound(to: CChar.self)) })
        }
        guard errno == 0 else { throw Self.errnoError("list directory", directory) }
        return names
    }

    func syncDirectory(_ path: String) throws(StorageError) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Self.errnoError("open directory", path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw Self.errnoError("sync directory", path) }
    }

    func symlinkDatabase(_ path: String, to target: String) throws(StorageError) {
        try replaceSymlink(path, to: target)
        // Link the `-wal` too, although SQLite never uses that link. Without it, a copy of the directory that follows links would contain
        // the database without its last commits.
        if try FileLookup.exists("\(Self.parentDirectory(of: path))/\(target)-wal") {
            try replaceSymlink(path + "-wal", to: target + "-wal")
        }
    }

    func tryHardLink(_ path: String, as other: String) { _ = link(path, other) }

    func makeSmallFile(_ path: String) -> any SmallFile { OpenSmallFile(path: path) }

    private func replaceSymlink(_ path: String, to target: String) throws(StorageError) {
        var present = [UInt8](repeating: 0, count: target.utf8.count + 1)
        let length = readlink(path, &present, present.count)
        guard !present.prefix(max(0, length)).elementsEqual(target.utf8) else { return }
        let part = path + ".link"
        try delete(part)
        guard symlink(target, part) == 0 else { throw Self.errnoError("make the link", path) }
        // `scp -r` replaces links by copies, so there may be a regular file in the link's place. Rename it: it is outdated, but this
        // program did not create it and must not delete it.
        if length < 0, try byteCount(of: path) ?? 0 > 0 {
            var number = 1
            while try FileLookup.exists("\(path).copy\(number)") { number += 1 }
            for suffix in ["-wal", ""] where try FileLookup.exists(path + suffix) {
                try rename(path + suffix, to: "\(path).copy\(number)\(suffix)")
            }
        }
        try rename(part, to: path)
    }

    func rewriteInPlaceIfExists(_ path: String) throws(StorageError) -> Bool {
        let descriptor = open(path, O_RDWR | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return false }
        guard descriptor >= 0 else { throw Self.errnoError("open", path) }
        defer { close(descriptor) }
        var offset = 0
        while true {
            let bytes = [UInt8](unsafeUninitializedCapacity: Self.rewriteChunkBytes) { buffer, count in
                count = max(0, pread(descriptor, buffer.baseAddress, buffer.count, offset))
            }
            if bytes.isEmpty { break }
            guard pwrite(descriptor, bytes, bytes.count, offset) == bytes.count else { throw Self.errnoError("write", path) }
            offset += bytes.count
        }
        guard offset == lseek(descriptor, 0, SEEK_END) else { throw Self.errnoError("read", path) }
        return true
    }

    /// The chunk size of `rewriteInPlaceIfExists`. It is small enough that the allocator reuses one chunk's memory for the next.
    private static let rewriteChunkBytes = 1 << 16

    static func errnoError(_ action: String, _ path: String) -> StorageError {
        let number = errno
        let cause = DescriptorShortage(errorNumber: number)?.description ?? String(cString: strerror(number))
        return StorageError(number == ENOSPC || number == EDQUOT ? .full : .inputOutput, "can't \(action) \(path): \(cause)")
    }
}
