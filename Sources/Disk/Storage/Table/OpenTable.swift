import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// A table that is being opened and does not serve yet. It has both halves, the file and what was applied over it, on the thread that opens it.
struct OpenTable: ~Copyable {
    var file: TableFile
    var applied: AppliedTable

    init(path: String, checksums: PageChecksums, environment: StorageEnvironment, expected: TableState, hashEvery: UInt64)
        throws(StorageError)
    {
        var file = try TableFile(path: path, checksums: checksums, environment: environment, expected: expected)
        // A start writes batches before the table has its share of the caches.
        try file.fitCache(byteCount: environment.batchPageBytes)
        applied = AppliedTable(
            path: path, checksums: checksums, file.state, try file.machine(), isRollingForward: true, environment: environment,
            hashEvery: hashEvery)
        self.file = file
    }

    /// Applies a part of the log again. Its commands are not answered: their clients belonged to an earlier process. Changes that do not
    /// fit into memory are written into the file.
    mutating func replay(_ entries: [SlottedEntry]) throws(StorageError) {
        var rest = entries[...]
        while !rest.isEmpty {
            rest = rest.dropFirst(try replayUntilFull(rest))
            if applied.isFull { try writeBatch() }
        }
    }

    /// Returns how many of the entries have fitted into memory.
    @discardableResult mutating func replayUntilFull(_ entries: ArraySlice<SlottedEntry>) throws(StorageError) -> Int {
        var outcomes: [AppliedCommand] = []
        var hashes: [TableHash] = []
        return try applied.apply(entries, to: &outcomes, &hashes)
    }

    mutating func writeBatch() throws(StorageError) {
        let batch: TableBatch = applied.takeBatch()
        batch.obsolete.free()
        if let stallCause = try file.write(batch) { throw StorageError(stallCause, path: file.path) }
        applied.batchIsWritten()
        _ = try file.checkpoint()
    }
}

extension StorageError {
    /// Describes an obstacle that a start does not wait for any longer.
    fileprivate init(_ stallCause: StallCause, path: String) {
        switch stallCause {
        case .lock: self = .locked(path)
        case .reader: self.init(.busy, "\(path) has a write-ahead log that can't be reset: another program reads from it")
        case .diskFull: self.init(.full, "\(path): no room on the disk")
        }
    }
}
