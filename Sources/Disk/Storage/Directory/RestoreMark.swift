package import DecreeSQLite
import Glibc

/// The file `DIR/RESTORING`. It is in a node's directory from before a restore begins until everything restored is durable, and no node starts there
/// meanwhile. A node that started on half a restore would be empty, and several of them would form a cluster that takes writes.
package struct RestoreMark {
    private static let fileName = "RESTORING"
    /// The prefixes of the files that a restore makes in the directory of a shard or of the cluster's map, before the node has ever run.
    /// Only such files may be deleted as leftovers of an earlier attempt.
    private static let restoredFilePrefixes = ["restoring.sqlite", "table-", "table.sqlite", "ledger.sqlite", "users.json", "held"]

    /// The folder for a restore's temporary files. Its name can't collide with a shard's folder, since no shard has a dot in its name.
    package static let scratchFolderName: String = "restoring.files"
    /// The folder into which a streamed backup is unpacked. It may be the source of the current restore, so `deleteEarlierAttempt` spares
    /// it, and the restore deletes it itself.
    package static let streamFolderName: String = "restoring.stream"

    private let path: String
    private let directory: String
    private let fileSystem = FileSystem()

    /// Whether the directory has the mark. An error counts as false, since the caller gets it again when it reads the directory. A node's
    /// start uses `checkIsAbsent` instead, which throws the error.
    package static func exists(in directory: String) -> Bool { (try? FileLookup.exists("\(directory)/\(fileName)")) == true }

    package static func checkIsAbsent(in directory: String) throws(StorageError) {
        if try FileLookup.exists("\(directory)/\(fileName)") { throw StorageError(.foreign, unfinishedRestoreMessage(directory)) }
    }

    /// Returns the name of a file that prevents a restore into this directory. Returns nil if the directory is empty or missing, or holds
    /// an unfinished restore.
    package static func blockingFile(in directory: String) -> String? {
        guard !exists(in: directory), let entries = try? FileSystem().entries(of: directory) else { return nil }
        // `LOCK` does not count: a node that stopped early, or a restore, may have left it in an otherwise empty directory.
        return entries.first { $0 != "LOCK" }
    }

    package static func unfinishedRestoreMessage(_ directory: String) -> String {
        "\(directory) holds an unfinished restore: run decree restore again, which begins anew, or name another directory"
    }

    /// Deletes what an earlier attempt has left, and makes the mark, which is durable on return. `directory` exists, and the caller holds its
    /// `NodeLock`.
    package init(directory: String) throws(StorageError) {
        path = "\(directory)/\(Self.fileName)"
        self.directory = directory
        // Throw if the directory can't be listed: `blockingFile` has then found nothing, although a node's files may be there.
        if try fileSystem.entries(of: directory).contains(Self.fileName) { try deleteEarlierAttempt() }
        try fileSystem.write(Array("decree restore has not finished here: run it again.\n".utf8), to: path, at: 0)
        try fileSystem.sync(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Deletes the mark durably. This is a restore's last step, after everything else is durable, since a node may start from then on.
    package func remove() throws(StorageError) {
        try fileSystem.delete(path)
        try fileSystem.syncDirectory(directory)
    }

    /// Deletes the files of an earlier, unfinished restore. If it finds a file that no restore makes, it throws before it has deleted any.
    private func deleteEarlierAttempt() throws(StorageError) {
        var files: [String] = []
        var replicas: [String] = []
        for name in try fileSystem.entries(of: directory)
        where name != Self.streamFolderName && FileSystem.isDirectory("\(directory)/\(name)") {
            replicas.append("\(directory)/\(name)")
            for file in try fileSystem.entries(of: "\(directory)/\(name)") {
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
            for name in try fileSystem.entries(of: file) { try fileSystem.delete("\(file)/\(name)") }
            rmdir(file)
        }
        // Ignore failures: `rmdir` fails for a mount point, which may stay.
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
