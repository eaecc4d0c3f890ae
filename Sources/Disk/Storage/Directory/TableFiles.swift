import DecreeSQLite

/// The files of a replica's tables in its directory, by their names. Each generation has one file, with its companion files next to it.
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
    private static let companions = ["-wal", "-shm", "-journal", checksumsSuffix, partialChecksumsSuffix, suspectSuffix]

    /// The generations of the tables, in no order. An empty file is no table: the `sqlite3` shell makes one of any name that it is given.
    func generations() throws(StorageError) -> [UInt64] {
        var found: [UInt64] = []
        for generation in try namedGenerations()
        where try fileSystem.byteCount(of: ReplicaDirectory.tablePath(directory, generation: generation)) ?? 0 > 0 {
            found.append(generation)
        }
        return found
    }

    /// Whether there is a table, or the emptied file of one. A replica that has been open leaves more than a shell does.
    func hasOrHadTable() throws(StorageError) -> Bool {
        let hasBeenOpen = try fileSystem.names(in: directory).contains { $0 == "snapshots" || $0.hasSuffix("-wal") }
        return try !(hasBeenOpen ? namedGenerations() : generations()).isEmpty
    }

    /// Points `table.sqlite` to a generation. SQLite follows the link before it looks for the `-wal`, so readers share the node's locks.
    /// The node itself never uses the link, and so goes on without it. Each start makes it again.
    func link(to generation: UInt64, noticed: (String) -> Void) {
        let name = ReplicaDirectory.tableName(generation: generation)
        do { try fileSystem.link(directory + "/table.sqlite", to: name) } catch { noticed("\(error); give sqlite3 the file \(name)") }
    }

    private func namedGenerations() throws(StorageError) -> [UInt64] {
        try fileSystem.names(in: directory).compactMap { ReplicaDirectory.tableGeneration(ofName: $0[...]) }
    }

    /// A generation that no file has, nor a companion file that SQLite has left: the new table must not mistake that for its own.
    func nextGeneration(above generation: UInt64) throws(StorageError) -> UInt64 {
        let names = try fileSystem.names(in: directory)
        let taken = names.compactMap { (name) -> UInt64? in
            let companion = Self.companions.first { name.hasSuffix($0) }
            return ReplicaDirectory.tableGeneration(ofName: name.dropLast(companion?.count ?? 0))
        }
        return max(generation, taken.max() ?? 0) + 1
    }

    /// Deletes tables that the ledger does not name, and that this process has closed. The companion files go first, so that none is left behind.
    func delete(where isObsolete: (_ generation: UInt64) -> Bool) throws(StorageError) {
        for other in try namedGenerations().sorted() where isObsolete(other) {
            let path = ReplicaDirectory.tablePath(directory, generation: other)
            for companion in Self.companions { try fileSystem.delete(path + companion) }
            try fileSystem.delete(path)
        }
    }
}
