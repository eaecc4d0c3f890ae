import DecreeSQLite

/// A row or an index entry in SQLite's record format: a header with the type of each column, and then the values.
struct RawRecord {
    struct Column {
        /// `n` for NULL, `i` for an integer, `b` for a blob, `t` for text.
        fileprivate let typeLetter: Character
        fileprivate let serialType: Int
        fileprivate let payloadRange: Range<Int>
    }

    /// The record's rowid. Nil in an index, and in a `WITHOUT ROWID` table.
    let rowID: Int?
    let columns: [Column]
    let payload: [UInt8]

    /// The size of the largest valid record: a value of 512 MiB, with its key and its integer columns.
    static let recordBytesMax = 513 << 20
    private static let headerBytesMax = 127
    private static let integerBytesBySerialType = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0]

    /// Parses the record header at `start`, and returns its columns. Returns nil unless they fill exactly `byteCount` bytes, which rules
    /// out most random bytes.
    static func columns(in page: [UInt8], at start: Int, byteCount: Int) -> [Column]? {
        var offset = start
        guard let headerBytes = page.varint(at: &offset), headerBytes > 1, headerBytes <= headerBytesMax else { return nil }
        var columns: [Column] = []
        var end = headerBytes
        while offset < start + headerBytes {
            // Reject type 7, since no table of Decree has a floating-point column, and the types 10 and 11, which SQLite reserves.
            guard let type = page.varint(at: &offset), type >= 0, type != 7, type != 10, type != 11 else { return nil }
            let size = type < 12 ? integerBytesBySerialType[type] : (type - 12) / 2
            guard size <= byteCount - end else { return nil }
            let letter: Character = type == 0 ? "n" : type < 12 ? "i" : type % 2 == 0 ? "b" : "t"
            columns.append(Column(typeLetter: letter, serialType: type, payloadRange: end..<end + size))
            end += size
        }
        return offset == start + headerBytes && end == byteCount ? columns : nil
    }

    /// The column types as one letter each, such as `nbi` for NULL, blob, integer. SQLite stores a column that is the rowid as NULL. Text
    /// counts as a blob, since one flipped bit turns a blob into text with the same bytes.
    var columnTypeLetters: String { String(columns.map { $0.typeLetter == "t" ? "b" : $0.typeLetter }) }
    var unsignedRowID: UInt64 { UInt64(truncatingIfNeeded: rowID ?? 0) }

    /// Whether the column is NULL or absent. A row lacks the columns that a migration has added since it was written.
    func isNull(_ index: Int) -> Bool { index >= columns.count || columns[index].typeLetter == "n" }

    func isText(_ index: Int) -> Bool { index < columns.count && columns[index].typeLetter == "t" }

    func integer(_ index: Int) -> Int64 {
        guard index < columns.count, case let column = columns[index], column.typeLetter == "i" else { return 0 }
        if column.payloadRange.isEmpty { return column.serialType == 9 ? 1 : 0 }
        let unusedBits = 64 - 8 * column.payloadRange.count
        return Int64(payload.bigEndianInteger(at: column.payloadRange.lowerBound, width: column.payloadRange.count) << unusedBits)
            >> unusedBits
    }

    func unsignedInteger(_ index: Int) -> UInt64 { UInt64(bitPattern: integer(index)) }
    func bytes(_ index: Int) -> [UInt8] { isNull(index) ? [] : Array(payload[columns[index].payloadRange]) }
    func text(_ index: Int) -> String { String(decoding: bytes(index), as: UTF8.self) }

    /// Binds the record's first `count` columns to the statement's parameters `?1`, `?2` and so on.
    func bind(to statement: borrowing Statement, columnCount count: Int = .max, keepsTextType hasText: Bool = false) throws(StorageError) {
        for (index, column) in columns.prefix(count).enumerated() {
            let parameter = Int32(index + 1)
            switch column.typeLetter {
            case "i": try statement.bind(integer(index), at: parameter)
            case "t" where hasText: try statement.bind(text(index), at: parameter)
            case "b", "t": try bytes(index).bind(to: statement, at: parameter)
            default: if index == 0 { try statement.bind(unsignedRowID, at: parameter) }
            }
        }
    }
}
