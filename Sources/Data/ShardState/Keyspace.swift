import DecreeCommands
import DecreeRows

/// Answers questions about all keys that a shard serves.
struct Keyspace<Base: ReadableRows> {
    let rows: Base
    let transfers: KeyTransfers
    let isBelowLevel3: Bool
    let rules: EntryRules

    func size(of database: Database) throws -> Int64 { try transfers.size(.keys, in: database, of: rows) }

    /// Returns a random key of the database. Skips expired keys, and keys that another shard now serves.
    func randomKey(seed: UInt64, in database: Database) throws -> Bytes? {
        try storedRandomKey(seed: seed, in: database).map { clientKey(of: $0, in: database) }
    }

    private func storedRandomKey(seed: UInt64, in database: Database) throws -> Key? {
        let databaseIfIndexHelps = databaseIfIndexHelps(database)
        var draw = RandomKeyPicker(seed: seed, onlyIn: databaseIfIndexHelps)
        let size = rows.size(of: database)
        guard size > 0 else { return nil }
        let checksExpiry = needsExpiryCheck(in: database)
        if transfers.servesAllKeys, size == rows.count, !checksExpiry { return try draw.draw(from: rows) }
        func isWanted(_ key: [UInt8]) throws -> Bool {
            guard Database(of: key) == database, transfers.serves(key) else { return false }
            return try !checksExpiry || rows.state(of: key) != nil
        }
        for _ in 0..<64 { if let key = try draw.draw(from: rows), try isWanted(key) { return key } }
        var page = try rows.keys(after: 0, limit: scanCountMax, onlyIn: databaseIfIndexHelps)
        while let last = page.last {
            if let found = try page.first(where: { try isWanted($0.key) }) { return found.key }
            page = try rows.keys(after: last.id, limit: scanCountMax, onlyIn: databaseIfIndexHelps)
        }
        return nil
    }

    /// Returns one page of a scan. A row that exists throughout the scan is returned exactly once, because ids never change and are never
    /// reused.
    func scanPage(after: UInt64, count: Int, pattern: Bytes?, _ kind: KeyKind?, in database: Database?) throws -> Outcome {
        let limit = min(max(count, 1), scanCountMax)
        let glob = pattern.map { Glob($0) }
        let candidates = after == 0 ? try visibleKeys(withPrefix: glob?.literalPrefix ?? [], count: count, in: database) : nil
        var (keys, next): ([Key], UInt64) = try candidates.map { ($0, 0) } ?? visibleKeys(after: after, limit: limit, in: database)
        if let glob { keys = keys.filter { glob.matches(clientKey(of: $0, in: database)) } }
        if let kind {
            keys = try keys.filter { try rows.state(of: $0).map { KeyKind($0.kind) == kind } ?? false }
        } else if let database, needsExpiryCheck(in: database) {
            keys = try keys.filter { try rows.state(of: $0) != nil }
        }
        return .page(next: next, keys: keys.map { clientKey(of: $0, in: database) })
    }

    /// Whether each key has to be looked up before it is shown, since an expired key keeps its row until the leader deletes it.
    private func needsExpiryCheck(in database: Database) -> Bool { rules.hidesExpiredKeys && rows.ttlCounts.hasKeys(in: database) }

    /// Returns `database` if using its index avoids reading the rows of other databases, and otherwise nil.
    private func databaseIfIndexHelps(_ database: Database?) -> Database? {
        database.flatMap { rules.usesIndex(of: $0) && rows.size(of: $0) != rows.count ? $0 : nil }
    }

    /// Returns all keys of the database that begin with `prefix`. Returns nil if the caller should scan by row id instead: if more than
    /// `count` rows have the prefix, or if the whole database fits into one page anyway.
    private func visibleKeys(withPrefix prefix: Bytes, count: Int, in database: Database?) throws -> [Key]? {
        guard rules >= .level7, !prefix.isEmpty, let database else { return nil }
        let limit = min(max(count, 1), KeysWithPrefix.countMax)
        if databaseIfIndexHelps(database) != nil, rows.size(of: database) <= min(limit, scanCountMax) { return nil }
        return try rows.keys(withPrefix: prefix, limit: limit)?.filter {
            Database(of: $0) == database && (transfers.servesAllKeys || transfers.isVisibleInScan($0))
        }
    }

    /// Returns the keys with row ids above `after`, and the next cursor. From feature level 4 on, rows of other databases, and rows of keys
    /// that another shard serves, do not count towards `limit`.
    private func visibleKeys(after: UInt64, limit: Int, in database: Database?) throws -> ([Key], next: UInt64) {
        let size = database.map(rows.size) ?? rows.count
        let hasOthers = size != rows.count
        let fills = rules >= .level4 && database != nil
        if fills, size == 0 { return ([], 0) }
        let rowsMax = fills ? scanCountMax : limit
        var keys: [Key] = []
        var position = after
        var readCount = 0
        while keys.count < limit, readCount < rowsMax {
            let wanted = min(max(limit, readCount), rowsMax - readCount)
            let found = try rows.keys(after: position, limit: wanted, onlyIn: databaseIfIndexHelps(database))
            for row in found where keys.count < limit {
                position = row.id
                if transfers.servesAllKeys || transfers.isVisibleInScan(row.key), !hasOthers || Database(of: row.key) == database {
                    keys.append(row.key)
                }
            }
            if position >= rows.largestID || found.count < wanted && position >= found.last?.id ?? 0 { return (keys, 0) }
            // End the scan early if this page holds all of the database's keys. Recheck them, since a transaction may have deleted some.
            if fills, keys.count == size, try keys.allSatisfy({ try rows.state(of: $0) != nil }) { return (keys, 0) }
            readCount += wanted
        }
        return (keys, position)
    }

    /// Returns a stored key as the client sees it. Entries below feature level 3 get the keys of database 0 in their stored form, since
    /// replicas of release 0.2.0 compute that outcome, and all replicas must agree.
    private func clientKey(of key: [UInt8], in database: Database?) -> [UInt8] {
        database == nil || database == .first && isBelowLevel3 ? key : Database.name(of: key)
    }
}
