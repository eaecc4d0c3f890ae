package import DecreeRows

extension KeyTransfer {
    /// The row counts of a transfer's keys, whose rows share a table with the shard's own (docs/internals/moving-keys.md, "Counting keys").
    package struct CopyCounts: Hashable, Sendable {
        /// What is counted in each database. The order is part of the disk format.
        enum Column: Int, CaseIterable {
            case keys
            case expiringKeys
            case hashesWithExpiringFields
        }

        /// The largest row id before a merge. The copied rows have higher ids.
        var largestRowIDBeforeMerge: UInt64 = 0
        /// The counts of the rows that a merge copied, that a split brought in, or that a split has yet to delete. They are ordered by
        /// column, then by database. A merge that began below feature level 8 has only the first column.
        package internal(set) var sizes: [UInt64] = []
        /// The largest row id when `sizes` was last known to be correct. Kept only if `hasAllColumns`.
        private(set) var lastCountedRowID: UInt64 = 0

        static let fullSizesLength: Int = Column.allCases.count * Database.count

        package init() {}

        /// Whether `sizes` has every `Column`. Only then do the counts stay correct across flushes and new attempts.
        var hasAllColumns: Bool { sizes.count == Self.fullSizesLength }

        func size(_ column: Column, in database: Database) -> UInt64 { sizes.dropFirst(Self.index(of: column, in: database)).first ?? 0 }

        /// Updates `lastCountedRowID`. Call this whenever rows were added to `sizes`.
        mutating func updateLastRowID(of rows: some ReadableRows) { if hasAllColumns { lastCountedRowID = rows.largestID } }

        /// Whether the database was flushed after the rows were counted, which makes `sizes` stale. Row ids are never reused, so after a
        /// flush all of the database's rows have ids above `lastCountedRowID`. This counts those newer rows instead of looking for an older
        /// row: database 0 has no index, so that search could scan the rows of all other databases.
        func isFlushed(in database: Database, of rows: some ReadableRows) throws -> Bool {
            let rowCount = rows.size(of: database)
            guard rowCount > 0 else { return true }
            guard rowCount <= rows.largestID - min(lastCountedRowID, rows.largestID) else { return false }
            return try rows.keys(after: lastCountedRowID, limit: Int(rowCount), onlyIn: database).count == rowCount
        }

        /// Zeroes the counts of flushed databases. Each step of a transfer calls this, which keeps `isFlushed` cheap.
        mutating func forgetFlushedRows(of rows: some ReadableRows) throws {
            guard hasAllColumns else { return }
            for database in Self.databases where try size(.keys, in: database) > 0 && isFlushed(in: database, of: rows) {
                for column in Column.allCases { sizes[Self.index(of: column, in: database)] = 0 }
            }
            updateLastRowID(of: rows)
        }

        /// The counts of all rows, in the layout of `sizes`.
        static func sizes(of rows: some ReadableRows) -> [UInt64] {
            Column.allCases.flatMap { column in databases.map { size(column, in: $0, of: rows) } }
        }

        static func size(_ column: Column, in database: Database, of rows: some ReadableRows) -> UInt64 {
            switch column {
            case .keys: rows.size(of: database)
            case .expiringKeys: UInt64(clamping: rows.ttlCounts[database].keyCount)
            case .hashesWithExpiringFields: UInt64(clamping: rows.ttlCounts[database].fieldTTLHashCount)
            }
        }

        private static let databases: [Database] = (0..<Int64(Database.count)).compactMap { Database($0) }

        private static func index(of column: Column, in database: Database) -> Int {
            column.rawValue * Database.count + Int(database.number)
        }
    }
}

/// The byte form, all as varints: `largestRowIDBeforeMerge`, the list of sizes, and for a complete copy `lastCountedRowID`.
extension KeyTransfer.CopyCounts: ByteForm {
    package var byteCount: Int { 4 * sizes.count + 8 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(largestRowIDBeforeMerge)
        writer.write(list: sizes) { $0.writeVarint($1) }
        if hasAllColumns { writer.writeVarint(lastCountedRowID) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        largestRowIDBeforeMerge = try reader.readVarint()
        sizes = try reader.readList { (item) throws(CodingError) in try item.readVarint() }
        if hasAllColumns { lastCountedRowID = try reader.readVarint() }
    }
}
