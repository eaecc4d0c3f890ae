package import DecreeSQLite

/// Identifies a file by its SQLite header (<https://www.sqlite.org/fileformat2.html#the_database_header>).
package struct SQLiteFileHeader {
    package enum Kind {
        case ledger
        case table
        /// An SQLite file without an application id, and so not one of Decree's.
        case nonDecreeDatabase
        /// Not an SQLite file, or one with an unknown application id. It may be a damaged file of Decree.
        case unknown
    }

    package let kind: Kind
    /// Whether the file is in WAL mode. A node's ledgers and tables are, while snapshots and backups are not.
    package let usesWAL: Bool

    /// Reads the header. No connection of this process may have the file open, since closing it here would drop that connection's locks.
    package init(path: String) throws(StorageError) {
        let bytes = try FileSystem().read(path, at: 0, count: 72)
        let isSQLite = bytes.starts(with: "SQLite format 3".utf8) && bytes.count == 72
        usesWAL = isSQLite && bytes[18] == 2
        kind =
            switch bytes.suffix(4).reduce(0, { $0 << 8 | Int64($1) }) {
            case _ where !isSQLite: .unknown
            case DatabaseKind.ledger.applicationID: .ledger
            case DatabaseKind.table.applicationID: .table
            case 0: .nonDecreeDatabase
            default: .unknown
            }
    }
}
