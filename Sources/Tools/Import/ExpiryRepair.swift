import DecreeRDB
import DecreeRows

/// Repairs the cluster after keys expired there while the import was stalled.
///
/// A later change, such as a TTL renewal, may then have found its key missing. So the import follows the source up to a new snapshot, and
/// rewrites from it all keys that changed since the stall. Any other expired key has expired in the source too.
struct ExpiryRepair {
    let reader: ImportReader
    let writer: ImportWriter
    let spool: ChangeSpool

    /// The keys that the stream changes between the repair's offset and `end`. Deletions need no repair, and are left out.
    func changedKeys(since repair: ImportState.Repair, before end: Int) throws -> Set<Key> {
        let silent = ImportReader(limits: reader.limits, times: HeldExpiryTimes(holdsExpiryTimes: false)) { _, _ in }
        var commands = CommandReader(
            name: "the source's stream", at: repair.offset, database: repair.database, read: spool.bytes)
        var keys: Set<Key> = []
        while commands.offset < end, let ready = try commands.next() {
            for request in try ready.flatMap({ try silent.requests(for: $0, part: 0) ?? [] }) {
                if case .clusterWide = request.kind { continue }
                if request.words[0].uppercasedText != "DEL" { keys.formUnion(request.storedKeys) }
            }
            try writer.flush()
        }
        return keys
    }

    /// Rewrites `keys` from the snapshot, in a new `ImportPosition.part`. The writer must be at the snapshot's offset.
    func rewrite(_ keys: Set<Key>, from snapshot: SourceFile) throws {
        var position = ImportPosition(part: writer.state.done.part + 1, offset: writer.state.done.offset)
        let database = writer.state.database
        writer.state.repair?.streamDatabase = database
        try writer.recordProgress(position, database: database)
        try writer.save()
        func send(_ words: [Bytes], in database: Database) throws {
            position.index += 1
            try writer.add(ImportRequest(position: position, database: database, words: words, key: words[1]))
        }
        for key in keys { try send([Bytes(word: "DEL"), Database.name(of: key)], in: Database(of: key)) }
        try snapshot.readSnapshot(verifies: true) { item, _, file in
            guard case .key(let key) = item else { return }
            guard let database = try? ImportLimits.database(key.database), keys.contains(database.stored(key.name)) else {
                _ = try file.readValue(of: key) { _ in }
                return try writer.postponeDueExpiries()
            }
            try reader.read(key, from: &file, replaces: false) { try send($0, in: database) }
        }
        try writer.flush()
        try resumeStream()
    }

    /// Makes the writer continue with the replication stream after a finished or interrupted `rewrite`, in a new `ImportPosition.part`.
    func resumeStream() throws {
        guard let database = writer.state.repair?.streamDatabase else { return }
        writer.state.repair?.streamDatabase = nil
        try writer.recordProgress(ImportPosition(part: writer.state.done.part + 1, offset: writer.state.done.offset), database: database)
        try writer.save()
    }
}
