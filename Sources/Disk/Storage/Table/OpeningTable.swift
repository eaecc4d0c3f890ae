import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// A table that is being opened and does not serve yet. The opening thread owns both the file and the applied state, which later go to
/// separate executors.
struct OpeningTable: ~Copyable {
    var file: TableFile
    var applied: AppliedTable

    init(path: String, checksums: PageChecksums, environment: StorageEnvironment, expected: TableState, hashEvery: UInt64)
        throws(StorageError)
    {
        var file = try TableFile(path: path, checksums: checksums, environment: environment, expected: expected)
        // Size the page cache now, since startup writes batches before the table gets its share of the node's cache memory.
        try file.fitCache(byteCount: environment.batchPageBytes)
        applied = AppliedTable(
            path: path, checksums: checksums, file.state, try file.machine(), isRollingForward: true, environment: environment,
            hashEvery: hashEvery)
        self.file = file
    }

    /// Applies log entries again at startup, and writes the changes to the file whenever they fill a batch. The outcomes are dropped, since
    /// the clients belonged to an earlier process.
    mutating func replay(_ entries: [SlottedEntry]) throws(StorageError) {
        var rest = entries[...]
        while !rest.isEmpty {
            rest = rest.dropFirst(try replayUntilFull(rest))
            if applied.isFull { try writeBatch() }
        }
    }

    /// Applies entries until their changes fill a batch, and returns how many it has applied.
    @discardableResult mutating func replayUntilFull(_ entries: ArraySlice<SlottedEntry>) throws(StorageError) -> Int {
        var outcomes: [AppliedCommand] = []
        var hashes: [TableHash] = []
        return try applied.apply(entries, to: &outcomes, &hashes)
    }

    mutating func writeBatch() throws(StorageError) {
        let batch: TableBatch = applied.takeBatch()
        batch.obsoleteChanges.free()
        if let stallCause = try file.write(batch) { throw StorageError(stallCause, path: file.path) }
        applied.didWriteBatch()
        _ = try file.checkpoint()
    }
}

extension StorageError {
    /// Turns the cause of a blocked write into an error. Startup fails with it, whereas a running table would retry the write.
    fileprivate init(_ stallCause: StallCause, path: String) {
        switch stallCause {
        case .lock: self = .locked(path)
        case .reader: self.init(.busy, "\(path) has a write-ahead log that can't be reset: another program reads from it")
        case .diskFull: self.init(.full, "\(path): no room on the disk")
        }
    }
}
