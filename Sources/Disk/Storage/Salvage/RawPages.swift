import DecreeSQLite
import Glibc

/// Reads the pages of a database file directly, because SQLite gives up at the first bad one. Page numbers start at 1. Format:
/// <https://www.sqlite.org/fileformat2.html>.
struct RawPages {
    static let pageBytes = DatabaseKind.pageBytes

    private let file: RawFile?
    private var walFile: RawFile?
    /// For each page number, the offset of that page's newest committed version in the write-ahead log.
    private var walOffsetsByPageNumber: [Int: Int] = [:]
    /// How many of the file's pages belong to the database. A commit in the write-ahead log may have truncated it.
    private var filePageCount: Int

    /// Opens the database file without its write-ahead log. A missing file has no pages.
    init(path: String) throws(StorageError) {
        file = try RawFile(path)
        filePageCount = file.map { ($0.byteCount - 1) / Self.pageBytes + 1 } ?? 0
    }

    var hasWALPages: Bool { !walOffsetsByPageNumber.isEmpty }
    var pageCountUpperBound: Int { filePageCount + walOffsetsByPageNumber.count }

    /// The numbers of all pages in the file or its write-ahead log, ascending.
    var pageNumbers: some Sequence<Int> {
        ([1..<filePageCount + 1] + walOffsetsByPageNumber.keys.filter { $0 > filePageCount }.sorted().map { $0..<$0 + 1 }).joined()
    }

    /// Lays the write-ahead log of `path` over the file's pages. Like SQLite, it takes only whole commits before the first bad frame.
    mutating func overlayWAL(of path: String) throws(StorageError) {
        // Resolve symbolic links first, since SQLite puts the `-wal` beside the real file.
        let resolved = realpath(path, nil)
        defer { free(resolved) }
        guard let log = try RawFile((resolved.map { String(cString: $0) } ?? path) + "-wal") else { return }
        self.walFile = log
        var check = WriteAheadLog()
        check.parse(try log.read(at: 0, count: WriteAheadLog.headerBytes))
        var uncommitted: [Int: Int] = [:]
        var pageCount = filePageCount
        let frameBytes = WriteAheadLog.frameBytes
        for offset in stride(from: WriteAheadLog.headerBytes, through: log.byteCount - frameBytes, by: frameBytes) {
            let frame = try log.read(at: offset, count: frameBytes)
            check.parse(frame)
            guard check.firstBadFrame == nil, case let page = frame.bigEndianInteger(at: 0, width: 4), page > 0 else { break }
            uncommitted[page] = offset + frameBytes - Self.pageBytes
            guard case let committedCount = frame.bigEndianInteger(at: 4, width: 4), committedCount > 0 else { continue }
            walOffsetsByPageNumber.merge(exchange(&uncommitted, with: [:])) { $1 }
            pageCount = committedCount
        }
        walOffsetsByPageNumber = walOffsetsByPageNumber.filter { $0.key <= pageCount }
        filePageCount = min(filePageCount, pageCount)
    }

    func contains(_ number: Int) -> Bool { number >= 1 && number <= filePageCount || walOffsetsByPageNumber[number] != nil }

    /// Returns the newest content of a page, or zeros if there is no such page.
    func read(_ number: Int) throws(StorageError) -> [UInt8] {
        if let log = walFile, let offset = walOffsetsByPageNumber[number] { return try log.read(at: offset, count: Self.pageBytes) }
        guard let file, contains(number) else { return [UInt8](repeating: 0, count: Self.pageBytes) }
        return try file.read(at: (number - 1) * Self.pageBytes, count: Self.pageBytes)
    }
}

/// A set of page numbers, stored as a sparse bitmap.
struct PageNumberSet {
    private var bitmapWords: [Int: UInt64] = [:]

    func contains(_ number: Int) -> Bool { bitmapWords[number >> 6, default: 0] >> (number & 63) & 1 == 1 }

    mutating func insert(_ number: Int) { bitmapWords[number >> 6, default: 0] |= 1 << (number & 63) }
}
