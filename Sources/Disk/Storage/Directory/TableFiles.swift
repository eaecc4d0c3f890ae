import DecreeSQLite

/// Lists, names and deletes the table files in a replica's directory. Each generation of the table has one database file, and companion
/// files such as its `-wal`.
struct TableFiles: Sendable {
    let directory: String
    let fileSystem: any StorageFileSystem

    init(_ directory: String, _ fileSystem: any StorageFileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    static let checksumsSuffix = "-sums"
    static let partialChecksumsSuffix = "-sums.part"
    static let suspectSuffix = "-suspect"
    private static let companionSuffixes = ["-wal", "-shm", "-journal", checksumsSuffix, partialChecksumsSuffix, suspectSuffix]

    /// Returns the generations that have a table, in no order. Empty files don't count, since the `sqlite3` shell creates one for any
    /// mistyped name.
    func generations() throws(StorageError) -> [UInt64] {
        var found: [UInt64] = []
        for generation in try generationsIncludingEmptyFiles()
        where try fileSystem.byteCount(of: ReplicaDirectory.tablePath(directory, generation: generation)) ?? 0 > 0 {
            found.append(generation)
        }
        return found
    }

    /// Whether there is a table, or a table's file that was emptied. An empty file counts only beside `snapshots` or a `-wal`, which show
    /// that a replica has run here. Otherwise the `sqlite3` shell may have created it.
    func hasOrHadTable() throws(StorageError) -> Bool {
        let hasBeenOpen = try fileSystem.names(in: directory).contains { $0 == "snapshots" || $0.hasSuffix("-wal") }
        return try !(hasBeenOpen ? generationsIncludingEmptyFiles() : generations()).isEmpty
    }

    /// Points the symbolic link `table.sqlite` to a generation, for other programs. SQLite resolves the link before it looks for the
    /// `-wal`, so they share the node's locks. A failure is only reported, since the node itself never uses the link, and each start makes
    /// it again.
    func updateSymlink(to generation: UInt64, noticed: (String) -> Void) {
        let name = ReplicaDirectory.tableName(generation: generation)
        do { try fileSystem.linkDatabase(directory + "/table.sqlite", to: name) } catch {
            noticed("\(error); give sqlite3 the file \(name)")
        }
    }

    private func generationsIncludingEmptyFiles() throws(StorageError) -> [UInt64] {
        try fileSystem.names(in: directory).compactMap { ReplicaDirectory.tableGeneration(ofName: $0[...]) }
    }

    /// Returns a generation above `generation` and above that of every file here. Leftover companion files count too, since a new table
    /// would mistake an old `-wal` for its own.
    func nextGeneration(above generation: UInt64) throws(StorageError) -> UInt64 {
        let names = try fileSystem.names(in: directory)
        let taken = names.compactMap { (name) -> UInt64? in
            let companion = Self.companionSuffixes.first { name.hasSuffix($0) }
            return ReplicaDirectory.tableGeneration(ofName: name.dropLast(companion?.count ?? 0))
        }
        return max(generation, taken.max() ?? 0) + 1
    }

    /// Deletes the tables for which `isObsolete` is true. The ledger must not name them, and this process must have closed them. The
    /// companion files go first, so that a crash leaves none without its table.
    func delete(where isObsolete: (_ generation: UInt64) -> Bool) throws(StorageError) {
        for other in try generationsIncludingEmptyFiles().sorted() where isObsolete(other) {
            let path = ReplicaDirectory.tablePath(directory, generation: other)
            for companion in Self.companionSuffixes { try fileSystem.delete(path + companion) }
            try fileSystem.delete(path)
        }
    }
}
