import DecreeClient
import DecreeClusterFile
import DecreeRESP
import DecreeRows

/// The requests that give one key its value.
struct KeyWrite {
    let key: Key
    let requests: [[Bytes]]
}

/// Writes keys only if no other client has written them: a compare-and-set (docs/internals/backups.md, "Undo"). `WATCH` covers the time
/// from the check to the commit, so a transaction may be retried whatever its outcome was.
struct WatchedWrites {
    /// How often one transaction may be aborted before giving up. An expiry or a shard change can also abort it, but not repeatedly.
    private static let transactionAbortsMax = 20

    let target: ImportTarget
    let temporaryKeys: TemporaryKeyNames
    let changedKeys: KeyWriter.ChangedKeys

    /// Writes keys of one database and one shard. Returns the replies to the requests. Keys that have changed are skipped, and have none.
    func send(_ all: [KeyWrite]) throws -> [Reply] {
        var writes = all
        for _ in 0..<Self.transactionAbortsMax {
            if let replies = try target.retrying({ _ in try attempt(&writes) }) { return replies }
            // Split the batch: with many busy keys, a different one may change during each attempt.
            if writes.count > 1 { return try send(Array(writes[..<(writes.count / 2)])) + send(Array(writes[(writes.count / 2)...])) }
        }
        throw ExitFailure.unavailable("\(KeyPlan.text(of: all[0].key)) keeps changing: stop its writers, and run the command again")
    }

    /// Tries the transaction once, without the keys that have changed. Returns its replies, or nil if `WATCH` aborted it.
    private func attempt(_ writes: inout [KeyWrite]) throws -> [Reply]? {
        guard let first = writes.first?.key else { return [] }
        let database = Database(of: first)
        let watch = [Bytes(word: "WATCH")] + writes.map { Database.name(of: $0.key) }
        try KeyWriter.requireNoErrors(try target.attempt([[Bytes(word: "UNWATCH")], watch], in: database))
        let changed = try changedKeys(writes.map(\.key))
        writes.removeAll { changed.contains($0.key) }
        guard !writes.isEmpty else {
            _ = try target.attempt([[Bytes(word: "UNWATCH")]], in: database)
            return []
        }
        let undoMarker = [Bytes(word: "DEL"), target.key(named: temporaryKeys.undoMarker, inShardOf: first)]
        let replies: [Reply] = try KeyWriter.requireNoErrors(
            try target.attempt(KeyWriter.transaction(writes.flatMap(\.requests) + [undoMarker]), in: database))
        return replies.last.flatMap { $0.items.isEmpty ? nil : $0.items.dropLast() }
    }
}
