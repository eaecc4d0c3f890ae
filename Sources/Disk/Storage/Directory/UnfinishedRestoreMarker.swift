package import DecreeSQLite
import Glibc

/// The marker file `DIR/RESTORING`, which keeps a node from starting on a half-restored backup. It exists from the beginning of a restore
/// until everything restored is durable. Without it, such a node would start empty, and several of them would form a cluster that accepts
/// writes.
package struct UnfinishedRestoreMarker {
    private static let fileName = "RESTORING"
    /// The name prefixes of the files that a restore creates in each replica's folder. When a restore cleans up after an unfinished one, it
    /// deletes only such files.
    private static let restoredFilePrefixes = ["restoring.sqlite", "table-", "table.sqlite", "ledger.sqlite", "users.json", "held"]

    /// The folder for a restore's temporary files. Its name can't collide with a shard's folder, since no shard has a dot in its name.
    package static let scratchFolderName: String = "restoring.files"
    /// The folder into which a streamed backup is unpacked. `deleteUnfinishedRestore` spares it, since the current restore may be reading
    /// from it. The restore deletes it later.
    package static let streamedBackupFolderName: String = "restoring.stream"

    private let path: String
    private let directory: String
    private let fileSystem = FileSystem()

    /// Whether the directory has the marker file. An I/O error counts as false, since the caller gets it again when it reads the directory.
    /// A starting node uses `checkIsAbsent` instead, which throws the error.
    package static func exists(in directory: String) -> Bool { (try? FileLookup.exists("\(directory)/\(fileName)")) == true }

    package static func checkIsAbsent(in directory: String) throws(StorageError) {
        if try FileLookup.exists("\(directory)/\(fileName)") { throw StorageError(.foreign, errorMessage(directory)) }
    }

    /// Returns the name of a file that prevents a restore into this directory. Returns nil if the directory is empty or missing, or holds
    /// an unfinished restore.
    package static func fileBlockingRestore(in directory: String) -> String? {
        guard !exists(in: directory), let entries = try? FileSystem().sortedDirectoryEntries(of: directory) else { return nil }
        // `LOCK` does not count: a node that stopped early, or a restore, may have left it in an otherwise empty directory.
        return entries.first { $0 != "LOCK" }
    }

    package static func errorMessage(_ directory: String) -> String {
        "\(directory) holds an unfinished restore: run decree restore again, which begins anew, or name another directory"
    }

    /// Deletes the files of an earlier, unfinished restore, and creates the marker file durably. `directory` must exist, and the caller
    /// must hold its `NodeDirectoryLock`.
    package init(directory: String) throws(StorageError) {
        path = "\(directory)/\(Self.fileName)"
        self.directory = directory
        // Throw if the directory can't be listed. The earlier check, `fileBlockingRestore`, treats such a directory as empty, although it
        // may hold a node's files.
        if try fileSystem.sortedDirectoryEntries(of: directory).contains(Self.fileName) { try deleteUnfinishedRestore() }
        try fileSystem.write(Array("decree restore has not finished here: run it again.\n".utf8), to: path, at: 0)
        try fileSystem.sync(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Deletes the marker file durably, which allows a node to start. This must be a restore's last step, after everything else is durable.
    package func remove() throws(StorageError) {
        try fileSystem.delete(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Deletes the files of an earlier, unfinished restore. If it finds a file that no restore makes, it throws before it has deleted any.
    private func deleteUnfinishedRestore() throws(StorageError) {
        var files: [String] = []
        var replicas: [String] = []
        for name in try fileSystem.sortedDirectoryEntries(of: directory)
        where name != Self.streamedBackupFolderName && FileSystem.isDirectory("\(directory)/\(name)") {
            replicas.append("\(directory)/\(name)")
            for file in try fileSystem.sortedDirectoryEntries(of: "\(directory)/\(name)") {
                guard name == Self.scratchFolderName || Self.restoredFilePrefixes.contains(where: { file.hasPrefix($0) }) else {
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
            for name in try fileSystem.sortedDirectoryEntries(of: file) { try fileSystem.delete("\(file)/\(name)") }
            rmdir(file)
        }
        // Ignore failures: `rmdir` fails for a mount point, which may stay.
        for replica in replicas { rmdir(replica) }
    }
}

extension StorageFileSystem {
    /// Returns the sorted names in a directory, without `.`, `..` and `lost+found`, which even a new volume has.
    func sortedDirectoryEntries(of directory: String) throws(StorageError) -> [String] {
        try names(in: directory).filter { ![".", "..", "lost+found"].contains($0) }.sorted()
    }
}

extension FileSystem {
    fileprivate static func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}
