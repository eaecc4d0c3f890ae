package import DecreeSQLite
import Glibc

/// The file `DIR/RESTORING`. It is in a node's directory from before a restore begins until everything restored is durable, and no node starts there
/// meanwhile. A node that started on half a restore would be empty, and several of them would form a cluster that takes writes.
package struct RestoreMark {
    private static let name = "RESTORING"
    /// The files that a restore makes in the directory of a shard or the map, before the node has ever run.
    private static let prefixes = ["restoring.sqlite", "table-", "table.sqlite", "ledger.sqlite", "users.json", "held"]

    /// A directory for the files that a restore needs only while it runs. No shard has a dot in its name.
    package static let scratch: String = "restoring.files"
    /// A directory for a backup that has come as a stream. The restore deletes it, since it may be its source.
    package static let stream: String = "restoring.stream"

    private let path: String
    private let directory: String
    private let fileSystem = FileSystem()

    /// False after an error too, which the caller meets when it reads the directory. A start calls `checkIsAbsent`.
    package static func stands(in directory: String) -> Bool { (try? FileLookup.exists("\(directory)/\(name)")) == true }

    package static func checkIsAbsent(in directory: String) throws(StorageError) {
        if try FileLookup.exists("\(directory)/\(name)") { throw StorageError(.foreign, problem(directory)) }
    }

    /// A file that prevents a restore into this directory. Nil if the directory is free or missing.
    package static func blocker(in directory: String) -> String? {
        guard !stands(in: directory), let entries = try? FileSystem().entries(of: directory) else { return nil }
        // A node that stopped early, or a restore, may have left its lock.
        return entries.first { $0 != "LOCK" }
    }

    package static func problem(_ directory: String) -> String {
        "\(directory) holds an unfinished restore: run decree restore again, which begins anew, or name another directory"
    }

    /// Deletes what an earlier attempt has left, and makes the mark, which is durable on return. `directory` exists, and the caller holds its
    /// `NodeLock`.
    package init(directory: String) throws(StorageError) {
        path = "\(directory)/\(Self.name)"
        self.directory = directory
        // A directory that can't be listed has shown no obstacle, and may still have a node's files.
        if try fileSystem.entries(of: directory).contains(Self.name) { try clear() }
        try fileSystem.write(Array("decree restore has not finished here: run it again.\n".utf8), to: path, at: 0)
        try fileSystem.sync(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Call it once everything else is durable. From then on a node may start.
    package func remove() throws(StorageError) {
        try fileSystem.delete(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Checks all files before it deletes any.
    private func clear() throws(StorageError) {
        var files: [String] = []
        var replicas: [String] = []
        for name in try fileSystem.entries(of: directory) where name != Self.stream && FileSystem.isDirectory("\(directory)/\(name)") {
            replicas.append("\(directory)/\(name)")
            for file in try fileSystem.entries(of: "\(directory)/\(name)") {
                guard name == Self.scratch || Self.prefixes.contains(where: { file.hasPrefix($0) }) else {
                    throw StorageError(
                        .foreign,
                        "\(directory)/\(name)/\(file) was not left by a restore: name another directory")
                }
                files.append("\(directory)/\(name)/\(file)")
            }
        }
        for file in files {
            guard FileSystem.isDirectory(file) else {
                try fileSystem.delete(file)
                continue
            }
            for name in try fileSystem.entries(of: file) { try fileSystem.delete("\(file)/\(name)") }
            rmdir(file)
        }
        // `rmdir` fails for a directory that a volume is mounted on, and that directory stays.
        for replica in replicas { rmdir(replica) }
    }
}

extension StorageFileSystem {
    /// A directory's entries, ascending, without those that the file system creates on a new volume.
    func entries(of directory: String) throws(StorageError) -> [String] {
        try names(in: directory).filter { ![".", "..", "lost+found"].contains($0) }.sorted()
    }
}

extension FileSystem {
    fileprivate static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}
