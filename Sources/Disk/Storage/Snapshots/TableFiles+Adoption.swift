import DecreeSQLite

extension TableFiles {
    /// Turns the snapshot at `path`, which no connection has open, into the table file of the next generation. On return the file is
    /// durable under its new name, but the ledger does not refer to it yet. `checksums` are the page checksums of the file as it was
    /// verified. Returns the table's state, and the checksums with which to open it.
    func convertSnapshotToNextTable(
        _ path: String, checksums: PageChecksums, as expected: TableState, forgetsSessions: Bool = false, _ environment: StorageEnvironment
    ) throws(StorageError) -> (state: TableState, checksums: PageChecksums) {
        let generation = try nextGeneration(above: expected.fileGeneration)
        let state = TableState(
            owner: expected.owner, incarnation: expected.incarnation, fileGeneration: generation,
            isUnverifiedCopyFromPeer: expected.isUnverifiedCopyFromPeer)
        try SnapshotFile.convertToReplicaTable(path, checksums: checksums, as: state, forgetsSessions: forgetsSessions, environment)
        var store = try ChecksumFile(ofTable: path, checksums.stored, fileSystem)
        try fileSystem.sync(store.path)
        let tablePath = ReplicaDirectory.tablePath(directory, generation: generation)
        for suffix in ["", TableFiles.pageChecksumsFileSuffix] { try fileSystem.rename(path + suffix, to: tablePath + suffix) }
        try fileSystem.syncDirectory(directory)
        store.tablePath = tablePath
        fileSystem.prepareWALIndex(of: tablePath)
        return (state, PageChecksums(PageChecksumMap(checksums: checksums.stored), store: store))
    }
}
