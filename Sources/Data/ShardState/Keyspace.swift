import Commands
import Rows

/// Answers questions about all keys that a shard serves.
struct Keyspace<Base: ReadableRows> {
    let rows: Base
    let transfers: KeyTransfers
    let isSecondLevel: Bool

    func size(of database: Database) -> Int64 { transfers.size(of: database, rowCount: rows.size(of: database)) }

    /// Leaves out keys of other databases, and those that another shard serves by now.
    func randomKey(seed: UInt64, in database: Database) throws -> Bytes? {
        try storedRandomKey(seed: seed, in: database).map { name(of: $0, in: database) }
    }

    private func storedRandomKey(seed: UInt64, in database: Database) throws -> Key? {
        var draw = RandomKey(seed: seed)
        let size = rows.size(of: database)
        guard size > 0 else { return nil }
        if transfers.servesAll, size == rows.count { return try draw.draw(from: rows) }
        func isWanted(_ key: [UInt8]) -> Bool { Database(of: key) == database && transfers.serves(key) }
        for _ in 0..<64 { if let key = try draw.draw(from: rows), isWanted(key) { return key } }
        var page = try rows.keys(after: 0, limit: scanCountMax)
        while let last = page.last {
            if let found = page.first(where: { isWanted($0.key) }) { return found.key }
            page = try rows.keys(after: last.id, limit: scanCountMax)
        }
        return nil
    }

    /// A row that exists during the whole scan is returned exactly once, because ids neither change nor come back.
    func page(after: UInt64, count: Int, pattern: Bytes?, _ kind: KeyKind?, in database: Database?) throws -> Outcome {
        let limit = min(max(count, 1), scanCountMax)
        let found = try rows.keys(after: after, limit: limit)
        let isLast = found.count < limit || found.last.map { $0.id >= rows.largestID } ?? true
        let next = isLast ? 0 : found.last?.id ?? 0
        var keys = transfers.servesAll ? found.map(\.key) : found.map(\.key).filter(transfers.shows)
        if let database, rows.size(of: database) != rows.count { keys = keys.filter { Database(of: $0) == database } }
        if let glob = pattern.map({ Glob($0) }) { keys = keys.filter { glob.matches(name(of: $0, in: database)) } }
        if let kind { keys = try keys.filter { try rows.state(of: $0).map { KeyKind($0.kind) == kind } ?? false } }
        return .page(next: next, keys: keys.map { name(of: $0, in: database) })
    }

    /// Release 0.2.0 shows the keys of the first database as they are stored. Its replicas keep such outcomes, so its entries have to give the same.
    private func name(of key: [UInt8], in database: Database?) -> [UInt8] {
        database == nil || database == .first && isSecondLevel ? key : Database.name(of: key)
    }
}
