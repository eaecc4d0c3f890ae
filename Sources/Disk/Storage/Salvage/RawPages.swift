import DecreeSQLite

/// Reads the pages of a database file directly, because SQLite gives up at the first bad one. Page numbers start at 1. Format:
/// <https://www.sqlite.org/fileformat2.html>.
struct RawPages: Sendable {
    static let pageBytes = DatabaseKind.pageBytes

    /// The size of the database, as its last commit says. The files may lack some of these pages.
    private(set) var pageCount: Int
    /// Counts the bytes of each page that is read, and can abort the reading.
    var progress: IntegrityCheckReporter?
    private let fileSystem: any StorageFileSystem
    private let file: RawFile?
    private var walFile: RawFile?
    /// For each page number, the offset of that page's newest committed version in the write-ahead log.
    private var walOffsetsByPageNumber: [Int: Int] = [:]
    /// The number of pages in the main file that are still part of the database, which a commit in the write-ahead log may have shrunk.
    private var filePageCount: Int

    /// Opens the database file without its write-ahead log. A missing file has no pages.
    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.fileSystem = fileSystem
        file = try RawFile(path, fileSystem)
        filePageCount = file.map { ($0.byteCount + Self.pageBytes - 1) / Self.pageBytes } ?? 0
        pageCount = filePageCount
    }

    var hasWALPages: Bool { !walOffsetsByPageNumber.isEmpty }
    var pageCountUpperBound: Int { filePageCount + walOffsetsByPageNumber.count }

    /// The numbers of all pages in the file or its write-ahead log, ascending.
    var pageNumbers: some Sequence<Int> {
        ([1..<filePageCount + 1] + walOffsetsByPageNumber.keys.filter { $0 > filePageCount }.sorted().map { $0..<$0 + 1 }).joined()
    }

    /// Whether any page of the database is in neither the file nor the write-ahead log. Without damage, only free pages can be missing.
    var hasMissingPages: Bool { pageCount - filePageCount > walOffsetsByPageNumber.keys.count { $0 > filePageCount } }

    /// Returns the pages with the write-ahead log at `walPath` applied. By default, like SQLite, it applies only whole commits before the
    /// first bad frame. `frameCount` can extend that past bad frames. Any page that a bad frame may have held then reads as zeros, unless a
    /// later frame replaces it.
    func overlaid(with check: WriteAheadLog, at walPath: String, frameCount: Int? = nil) throws(StorageError) -> RawPages {
        var pages = self
        try pages.applyWAL(check, at: walPath, frameCount: frameCount ?? check.committedFrameCount)
        return pages
    }

    private mutating func applyWAL(_ check: WriteAheadLog, at walPath: String, frameCount: Int) throws(StorageError) {
        guard frameCount > 0, let log = try RawFile(walPath, fileSystem) else { return }
        walFile = log
        var uncommitted: [Int: Int] = [:]
        for index in 0..<frameCount {
            let offset = WriteAheadLog.offset(ofFrame: index)
            let page = Int(check.frames[index].page)
            uncommitted[page] = offset + WriteAheadLog.frameHeaderBytes
            // Make both pages that a bad frame may belong to read as zeros. The frame may contain outdated rows with valid checksums.
            if let other = check.recomputedPageByBadFrame[index] { for lost in [page, other] { uncommitted[lost] = log.byteCount } }
            guard let committedCount = check.pageCountByCommitFrame[index] else { continue }
            walOffsetsByPageNumber.merge(exchange(&uncommitted, with: [:])) { $1 }
            pageCount = committedCount
        }
        walOffsetsByPageNumber = walOffsetsByPageNumber.filter { $0.key > 0 && $0.key <= pageCount }
        filePageCount = min(filePageCount, pageCount)
    }

    func contains(_ number: Int) -> Bool { number >= 1 && number <= filePageCount || walOffsetsByPageNumber[number] != nil }

    /// Returns the newest content of a page, or zeros if there is no such page.
    func read(_ number: Int) throws(StorageError) -> [UInt8] {
        try progress?.recordRead(ofBytes: Self.pageBytes)
        if let log = walFile, let offset = walOffsetsByPageNumber[number] { return try log.read(at: offset, count: Self.pageBytes) }
        guard let file, contains(number) else { return [UInt8](repeating: 0, count: Self.pageBytes) }
        return try file.read(at: (number - 1) * Self.pageBytes, count: Self.pageBytes)
    }

    /// Runs `body` on a `VirtualDatabase` with these pages. `inspect` sees each page that SQLite reads.
    func withConnection<Value>(
        _ path: String, inspecting inspect: @escaping (Int, [UInt8]) -> Void = { _, _ in },
        _ body: (borrowing Connection) throws(StorageError) -> Value
    ) throws(StorageError) -> Value {
        let source: VirtualDatabase.PageSource = { (number) throws(StorageError) in
            let page = try read(number)
            inspect(number, page)
            return page
        }
        return try VirtualDatabase.withConnection(path: path, pageCount: pageCount, source: source, body)
    }
}

/// A set of page numbers, stored as a sparse bitmap.
struct PageNumberSet {
    private var bitmapWords: [Int: UInt64] = [:]

    func contains(_ number: Int) -> Bool { bitmapWords[number >> 6, default: 0] >> (number & 63) & 1 == 1 }

    mutating func insert(_ number: Int) { bitmapWords[number >> 6, default: 0] |= 1 << (number & 63) }
}
