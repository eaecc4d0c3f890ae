package import Glibc

/// A new file that gets its name only once it is complete and durable.
package struct OutputFile: ~Copyable {
    private let path: String
    private let descriptor: Int32

    private var temporaryPath: String { path + ".part" }

    /// Creates `path.part`, and overwrites one that an earlier attempt left. By default, only owner and group can read the file.
    package init(_ path: String, mode: mode_t = 0o640) throws(ExitFailure) {
        self.path = path
        // Delete a leftover temporary file first, since it would keep its old permissions.
        if mode & 0o004 == 0 { unlink(path + ".part") }
        descriptor = open(path + ".part", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw Self.failure("make", path + ".part") }
    }

    deinit {
        close(descriptor)
        // After `finish`, the file has its final name, and this deletes nothing.
        unlink(temporaryPath)
    }

    package static func write(_ text: String, to path: String, mode: mode_t = 0o640) throws(ExitFailure) {
        let file = try OutputFile(path, mode: mode)
        try file.write(Array(text.utf8))
        try file.finish()
    }

    package borrowing func write(_ bytes: [UInt8]) throws(ExitFailure) { try Self.write(bytes, to: descriptor, named: temporaryPath) }

    package static func write(_ bytes: [UInt8], to descriptor: Int32, named path: String) throws(ExitFailure) {
        guard tryWrite(bytes, to: descriptor) else { throw failure("write", path) }
    }

    /// Writes all bytes, or returns false with the cause in `errno`. It waits for a full pipe or terminal, even if another program made it
    /// non-blocking.
    @discardableResult package static func tryWrite(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count > 0 {
                rest = rest.dropFirst(count)
            } else {
                guard count < 0, errno == EAGAIN || errno == EINTR else { return false }
                var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&request, 1, -1)
            }
        }
        return true
    }

    package consuming func finish() throws(ExitFailure) {
        guard fsync(descriptor) == 0 else { throw Self.failure("sync", temporaryPath) }
        guard rename(temporaryPath, path) == 0 else { throw Self.failure("rename", temporaryPath) }
        try Self.syncDirectory(of: path)
    }

    /// Finishes two files that belong together. Both are durable before either is renamed, and there is no sync between the two renames.
    package consuming func finish(before other: consuming OutputFile) throws(ExitFailure) {
        let files: [(descriptor: Int32, part: String, path: String)] = [
            (descriptor, temporaryPath, path), (other.descriptor, other.temporaryPath, other.path),
        ]
        for file in files where fsync(file.descriptor) != 0 { throw Self.failure("sync", file.part) }
        for file in files where rename(file.part, file.path) != 0 { throw Self.failure("rename", file.part) }
        try Self.syncDirectory(of: path)
        try Self.syncDirectory(of: other.path)
    }

    /// Creates a directory and any missing parents, durably. `mode` applies to the directory itself, and the parents follow the umask.
    package static func makeDirectories(_ path: String, mode: mode_t = 0o750) throws(ExitFailure) {
        let names = path.split(separator: "/")
        for name in names {
            let directory = String(path[..<name.endIndex])
            guard access(directory, F_OK) != 0 else { continue }
            let isLast = name.endIndex == names.last?.endIndex
            guard mkdir(directory, isLast ? mode : 0o777) == 0 || errno == EEXIST else { throw failure("make", directory) }
            try syncParent(ofDirectory: directory)
        }
    }

    /// Syncs the parent of a new directory, so that its name is durable. Skips a parent that this user can't read, since it can't be
    /// synced.
    package static func syncParent(ofDirectory path: String) throws(ExitFailure) {
        if access(path + "/..", R_OK) == 0 { try syncDirectory(of: path + "/../") }
    }

    package static func syncDirectory(of path: String) throws(ExitFailure) {
        let directory = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
        let descriptor = open(directory.isEmpty ? "/" : directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("open", directory) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw failure("sync", directory) }
    }

    package static func failure(_ verb: String, _ path: String) -> ExitFailure {
        .inputOutput("can't \(verb) \(path): \(String(cString: strerror(errno)))")
    }
}
