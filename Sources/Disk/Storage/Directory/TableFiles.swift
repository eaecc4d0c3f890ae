import DecreeSQLite

/// Lists, names and deletes the table files in a replica's directory. Each time the table is replaced, it gets a new database file with the
/// next number, its generation. Each database file has sidecar files, such as its `-wal`.
struct TableFiles: Sendable {
    let directory: String
    let fileSystem: any StorageFileSystem

    init(_ directory: String, _ fileSystem: any StorageFileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    static let pageChecksumsFileSuffix = "-sums"
    static let unfinishedChecksumsFileSuffix = "-sums.part"
    static let damageMarkerFileSuffix = "-suspect"
    private static let repairableMarkerFileSuffix = "-repairable"
    private static let sidecarFileSuffixes = [
        "-wal", "-shm", "-journal", pageChecksumsFileSuffix, unfinishedChecksumsFileSuffix, damageMarkerFileSuffix,
        repairableMarkerFileSuffix,
    ]

    /// Returns the generation numbers of the table files in the directory, unsorted. Empty files don't count, since the `sqlite3` shell
    /// creates one for any mistyped name.
    func generationsOnDisk() throws(StorageError) -> [UInt64] {
        var found: [UInt64] = []
        for generation in try generationsIncludingEmptyFiles()
        where try fileSystem.byteCount(of: ReplicaDirectory.tablePath(directory, generation: generation)) ?? 0 > 0 {
            found.append(generation)
        }
        return found
    }

    /// Whether the directory has a table file, even one that was truncated to zero bytes. An empty file counts only if `snapshots` or a
    /// `-wal` shows that a replica has run here. Otherwise the `sqlite3` shell may have created it.
    func hasOrHadTableFile() throws(StorageError) -> Bool {
        let hasBeenOpen = try fileSystem.names(in: directory).contains { $0 == "snapshots" || $0.hasSuffix("-wal") }
        return try !(hasBeenOpen ? generationsIncludingEmptyFiles() : generationsOnDisk()).isEmpty
    }

    /// Points the symbolic link `table.sqlite` to the table file with this generation number, so that other programs have a fixed name to
    /// open. They still share the node's locks, since SQLite resolves the link before it looks for the `-wal`. A failure is only logged:
    /// the node never uses the link, and recreates it at each startup.
    func pointTableSymlink(to generation: UInt64, onFailure noticed: (String) -> Void) {
        let name = ReplicaDirectory.tableFileName(generation: generation)
        do { try fileSystem.symlinkDatabase(directory + "/table.sqlite", to: name) } catch {
            noticed("\(error); give sqlite3 the file \(name)")
        }
    }

    /// Creates a marker file that allows a later repair of this damaged table, in case no peer sends a snapshot to replace it. A table that
    /// differs from the peers' must not be marked: a repair checks only the table's own hashes, and would accept it.
    func markRepairable(_ generation: UInt64) { try? fileSystem.write([], to: repairableMarkerPath(generation), at: 0) }

    func unmarkRepairable(_ generation: UInt64) throws(StorageError) { try fileSystem.delete(repairableMarkerPath(generation)) }

    func repairableGeneration() throws(StorageError) -> UInt64? {
        try generationsOnDisk().filter { fileSystem.fileIdentity(of: repairableMarkerPath($0)) != nil }.max()
    }

    private func repairableMarkerPath(_ generation: UInt64) -> String {
        ReplicaDirectory.tablePath(directory, generation: generation) + Self.repairableMarkerFileSuffix
    }

    private func generationsIncludingEmptyFiles() throws(StorageError) -> [UInt64] {
        try fileSystem.names(in: directory).compactMap { ReplicaDirectory.tableGeneration(ofName: $0[...]) }
    }

    /// Returns a generation number for a new table file: above `generation`, and above that in every file name here. Leftover sidecar files
    /// count too, since a new table would mistake an old `-wal` for its own.
    func nextGeneration(above generation: UInt64) throws(StorageError) -> UInt64 {
        let names = try fileSystem.names(in: directory)
        let taken = names.compactMap { (name) -> UInt64? in
            let companion = Self.sidecarFileSuffixes.first { name.hasSuffix($0) }
            return ReplicaDirectory.tableGeneration(ofName: name.dropLast(companion?.count ?? 0))
        }
        return max(generation, taken.max() ?? 0) + 1
    }

    /// Deletes the table files for which `isObsolete` is true. None of them may be the ledger's current table, or open in this process.
    /// Sidecar files such as the `-wal` go first, so that a crash leaves no orphans.
    func deleteGenerations(where isObsolete: (_ generation: UInt64) -> Bool) throws(StorageError) {
        for other in try generationsIncludingEmptyFiles().sorted() where isObsolete(other) {
            let path = ReplicaDirectory.tablePath(directory, generation: other)
            for companion in Self.sidecarFileSuffixes { try fileSystem.delete(path + companion) }
            try fileSystem.delete(path)
        }
    }
}
