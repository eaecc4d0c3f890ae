import DecreeSQLite

extension TableFiles {
    /// Makes the file at `path`, which no connection has open, the next generation's table. On return it is durable under its name. The ledger does
    /// not name it yet. `checksums` are those of the file as it was checked.
    func adopt(
        _ path: String, checksums: PageChecksums, as expected: TableState, forgetsSessions: Bool = false, _ environment: StorageEnvironment
    ) throws(StorageError) -> TableState {
        let generation = try nextGeneration(above: expected.generation)
        let state = TableState(owner: expected.owner, incarnation: expected.incarnation, generation: generation, isCopy: expected.isCopy)
        try SnapshotFile.adopt(path, checksums: checksums, as: state, forgetsSessions: forgetsSessions, environment)
        try fileSystem.sync(ChecksumFile(ofTable: path, checksums.stored, fileSystem).path)
        let tablePath = ReplicaDirectory.tablePath(directory, generation: generation)
        for suffix in ["", TableFiles.checksumsSuffix] { try fileSystem.rename(path + suffix, to: tablePath + suffix) }
        try fileSystem.syncDirectory(directory)
        return state
    }
}
