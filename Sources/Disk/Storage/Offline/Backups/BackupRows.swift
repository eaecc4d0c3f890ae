import DecreePaxos
package import DecreeRows
package import DecreeSQLite
package import DecreeShardState

/// Reads the keys of a backup's file, as a cluster that is restored from it would have them. The file stays unchanged.
package final class BackupRows {
    private let path: String
    private var stateMachine: StateMachine
    private var rows: OverlaidRows

    /// A collection's elements are read in small batches, since each element may be megabytes long.
    private static let elementsPerBatch: Int = 64

    package var keyTransfers: KeyTransfers { stateMachine.transfers }
    package var functionLibraries: [FunctionLibrary] { stateMachine.libraries.all }

    /// Opens the backup at `path`. If an earlier release wrote it, a temporary copy at `scratchPath` is migrated and read instead.
    package init(path: String, scratchPath: String) throws(StorageError) {
        let state = try VerifiedSnapshotMetadata(path: path, vfs: nil).tableState
        let isCurrent: Bool =
            try Schema.checkCompatibility(Database.connect(path, .immutable, vfs: nil), .table) == DatabaseKind.table.migrations.count
        let fileSystem = FileSystem()
        if !isCurrent {
            try fileSystem.delete(scratchPath)
            try fileSystem.copy(path, to: scratchPath)
            try SnapshotFile.upgradeSchema(scratchPath, nil)
        }
        let current = isCurrent ? path : scratchPath
        // The copy can be unlinked right away, since the open connection can still read it.
        defer { if !isCurrent { try? fileSystem.delete(scratchPath) } }
        self.path = path
        stateMachine = try TableFile.readStateMachine(Database.connect(current, .immutable, vfs: nil))
        let stored = FileReader(path: current, vfs: nil, checksums: nil)
        rows = OverlaidRows(OverlaidRows.InMemoryState(state, stateMachine), over: stored, cachedBytesMax: 8 << 20)
        do {
            try stored.pinReadSnapshot()
            // A large command is applied in several steps. Finish, in memory, any that was only partly applied when the backup was taken.
            var slot = state.appliedUpTo.rawValue
            while stateMachine.deferred.needsStep {
                slot += 1
                let step = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .step(workMax: .max))
                _ = try stateMachine.apply(step, slot: slot, stamp: state.lastAppliedStamp.rawValue, to: &rows)
            }
        } catch {
            throw StorageError(reading: error, path: path)
        }
    }

    /// The "now" against which the backup's TTLs are checked: the shard's expiry clock at the backup's slot, in milliseconds since 1970.
    package var expiryClockMilliseconds: UInt64 { rows.time }

    /// Passes the rows of the keys in these ranges to `body`, in the format that moves keys between shards. Expired keys are included.
    package func forEachRowInTransferFormat(in ranges: [KeyBounds], _ body: (Key, TransferredRow) throws -> Void) throws {
        let time = rows.time
        rows.clearTime()
        defer { rows.advance(to: time) }
        try forEachKey(where: { key in ranges.contains { $0.contains(key) } }) { key, rows in
            guard let state = try rows.state(of: key), let content = try rows.content(of: key, state) else { return }
            switch content {
            case .string(let value): try body(key, .string(key: key, value: value.bytes, expiresAt: state.expiresAt))
            case .collection(let collection):
                try body(key, .collection(key: key, collection, expiresAt: state.expiresAt, isNew: true))
                var range: ElementRange = .all
                while case let page = try rows.elements(in: range, of: collection.id, limit: Self.elementsPerBatch), let last = page.last {
                    try body(key, .elements(key: key, page.map { TransferredRow.ChangedElement(subkey: $0.subkey, value: $0.value) }))
                    range = range.following(last.subkey)
                }
            }
        }
    }

    /// Calls `body` for each key that `isWanted` accepts. Expired keys may be among them.
    package func forEachKey(where isWanted: (Key) -> Bool, _ body: (Key, any ReadableRows) throws -> Void) throws {
        var after: UInt64 = 0
        while case let page = try rows.keys(after: after, limit: 1000), let last = page.last {
            for row in page where isWanted(row.key) { try body(row.key, rows) }
            after = last.id
        }
    }
}
