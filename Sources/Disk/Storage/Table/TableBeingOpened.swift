import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// A table that is being opened and does not serve yet. The opening thread owns both the file and the applied state, which later go to
/// separate executors.
struct TableBeingOpened: ~Copyable {
    var file: TableFile
    var appliedTable: AppliedTable

    init(path: String, checksums: PageChecksums, environment: StorageEnvironment, expected: TableState, slotsPerTableHash hashEvery: UInt64)
        throws(StorageError)
    {
        var file = try TableFile(path: path, checksums: checksums, environment: environment, expected: expected)
        // Size the page cache now, since startup writes batches before the table gets its share of the node's cache memory.
        try file.resizePageCache(byteCount: environment.batchPageCacheBytesMax)
        appliedTable = AppliedTable(
            path: path, checksums: checksums, file.state, try file.readStateMachine(), isRollingForward: true, environment: environment,
            slotsPerTableHash: hashEvery)
        self.file = file
    }

    /// Applies log entries again at startup, and writes the changes to the file whenever they fill a batch. The outcomes are dropped, since
    /// the clients belonged to an earlier process.
    mutating func replay(_ entries: [SlottedEntry]) throws(StorageError) {
        var rest = entries[...]
        while !rest.isEmpty {
            rest = rest.dropFirst(try replayUntilBatchIsFull(rest))
            if appliedTable.isNextBatchFull { try writeBatch() }
        }
    }

    /// Applies entries until their changes fill a batch, and returns how many it has applied.
    @discardableResult mutating func replayUntilBatchIsFull(_ entries: ArraySlice<SlottedEntry>) throws(StorageError) -> Int {
        var outcomes: [AppliedCommand] = []
        var hashes: [TableHash] = []
        return try appliedTable.apply(entries, to: &outcomes, &hashes)
    }

    mutating func writeBatch() throws(StorageError) {
        let batch = appliedTable.takeBatch()
        batch.previousBatchToFree.free()
        if let stallCause = try file.write(batch) { throw StorageError(stallCause, path: file.path) }
        appliedTable.didWriteBatch()
        _ = try file.checkpoint()
    }
}

extension StorageError {
    /// Turns the cause of a blocked write into an error. Startup fails with it, whereas a running table would retry the write.
    fileprivate init(_ stallCause: StallCause, path: String) {
        switch stallCause {
        case .lockedByOtherProgram: self = .locked(path)
        case .longRunningReader: self.init(.busy, "\(path) has a write-ahead log that can't be reset: another program reads from it")
        case .diskFull: self.init(.full, "\(path): no room on the disk")
        }
    }
}
