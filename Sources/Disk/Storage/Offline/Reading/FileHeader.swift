package import DecreeSQLite

/// What the first bytes of a file say of it (<https://www.sqlite.org/fileformat2.html#the_database_header>).
package struct FileHeader {
    package enum Kind {
        case ledger
        case table
        /// An SQLite file that names no application.
        case foreign
        /// It may be a damaged file of Decree.
        case unknown
    }

    package let kind: Kind
    /// True for a node's own files. Snapshots and backups have no write-ahead log.
    package let usesWAL: Bool

    /// No connection of this process has the file open.
    package init(path: String) throws(StorageError) {
        let bytes = try FileSystem().read(path, at: 0, count: 72)
        let isSQLite = bytes.starts(with: "SQLite format 3".utf8) && bytes.count == 72
        usesWAL = isSQLite && bytes[18] == 2
        kind =
            switch bytes.suffix(4).reduce(0, { $0 << 8 | Int64($1) }) {
            case _ where !isSQLite: .unknown
            case DatabaseKind.ledger.applicationID: .ledger
            case DatabaseKind.table.applicationID: .table
            case 0: .foreign
            default: .unknown
            }
    }
}
