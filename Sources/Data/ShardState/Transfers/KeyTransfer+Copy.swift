package import DecreeRows

extension KeyTransfer {
    /// Counts the rows of the moving keys, which lie among the shard's own (docs/internals/moving-keys.md, "Counting keys").
    package struct Copy: Hashable, Sendable {
        /// What is counted in each database. The order is part of the disk format.
        enum Column: Int, CaseIterable {
            case keys
            case expiringKeys
            case hashesWithExpiringFields
        }

        /// The largest row id before a merge. Its copied rows come after it.
        var rowsBefore: UInt64 = 0
        /// The rows that a merge has copied, that a split has brought, or that a split has yet to delete: one column after the other, each
        /// by database. A merge that began below feature level 8 has only the first column.
        package internal(set) var sizes: [UInt64] = []
        /// The largest row id when `sizes` was last known to be right. Only a complete copy keeps it.
        private(set) var lastRow: UInt64 = 0

        static let completeSizeCount: Int = Column.allCases.count * Database.count

        package init() {}

        /// Whether the copy has all columns, and stays right across flushes and attempts.
        var isComplete: Bool { sizes.count == Self.completeSizeCount }

        func size(_ column: Column, in database: Database) -> UInt64 { sizes.dropFirst(Self.index(of: column, in: database)).first ?? 0 }

        /// Call this whenever `sizes` has got new rows.
        mutating func noteLastRow(of rows: some ReadableRows) { if isComplete { lastRow = rows.largestID } }

        /// Only a flush deletes counted rows without changing `sizes`. It leaves no older row in its database, and ids are never used again.
        /// This reads only the rows since `lastRow`: the first database has no index, so its oldest row may lie behind all others.
        func isFlushed(in database: Database, of rows: some ReadableRows) throws -> Bool {
            let rowCount = rows.size(of: database)
            guard rowCount > 0 else { return true }
            guard rowCount <= rows.largestID - min(lastRow, rows.largestID) else { return false }
            return try rows.keys(after: lastRow, limit: Int(rowCount), onlyIn: database).count == rowCount
        }

        /// Each step of a transfer calls this, which keeps `isFlushed` cheap.
        mutating func forgetFlushedRows(of rows: some ReadableRows) throws {
            guard isComplete else { return }
            for database in Self.databases where try size(.keys, in: database) > 0 && isFlushed(in: database, of: rows) {
                for column in Column.allCases { sizes[Self.index(of: column, in: database)] = 0 }
            }
            noteLastRow(of: rows)
        }

        /// The counts of all rows, in the layout of `sizes`.
        static func sizes(of rows: some ReadableRows) -> [UInt64] {
            Column.allCases.flatMap { column in databases.map { size(column, in: $0, of: rows) } }
        }

        static func size(_ column: Column, in database: Database, of rows: some ReadableRows) -> UInt64 {
            switch column {
            case .keys: rows.size(of: database)
            case .expiringKeys: UInt64(clamping: rows.ttlCounts[database].keyCount)
            case .hashesWithExpiringFields: UInt64(clamping: rows.ttlCounts[database].hashCount)
            }
        }

        private static let databases: [Database] = (0..<Int64(Database.count)).compactMap { Database($0) }

        private static func index(of column: Column, in database: Database) -> Int {
            column.rawValue * Database.count + Int(database.number)
        }
    }
}

/// The byte form, all as varints: `rowsBefore`, the list of sizes, and for a complete copy `lastRow`.
extension KeyTransfer.Copy: ByteForm {
    package var byteCount: Int { 4 * sizes.count + 8 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(rowsBefore)
        writer.write(list: sizes) { $0.writeVarint($1) }
        if isComplete { writer.writeVarint(lastRow) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        rowsBefore = try reader.readVarint()
        sizes = try reader.readList { (item) throws(CodingError) in try item.readVarint() }
        if isComplete { lastRow = try reader.readVarint() }
    }
}
