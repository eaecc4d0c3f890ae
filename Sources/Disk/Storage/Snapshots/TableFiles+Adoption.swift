import DecreeSQLite

extension TableFiles {
    /// Makes the file at `path`, which no connection has open, the next generation's table. On return it is durable under its name. The ledger does
    /// not name it yet. `sums` are those of the file as it was checked.
    func adopt(
        _ path: String, sums: PageSums, as expected: TableState, forgetsSessions: Bool = false, _ medium: StorageMedium
    ) throws(StorageError) -> TableState {
        let generation = try nextGeneration(above: expected.generation)
        let state = TableState(owner: expected.owner, incarnation: expected.incarnation, generation: generation, isCopy: expected.isCopy)
        try SnapshotFile.adopt(path, sums: sums, as: state, forgetsSessions: forgetsSessions, medium)
        try fileSystem.sync(SumFile(ofTable: path, sums.stored, fileSystem).path)
        let tablePath = ReplicaDirectory.tablePath(directory, generation: generation)
        for suffix in ["", TableFiles.sumsSuffix] { try fileSystem.rename(path + suffix, to: tablePath + suffix) }
        try fileSystem.syncDirectory(directory)
        return state
    }
}
