import DecreeSQLite
import Glibc

/// Reads the pages of a database file directly, because SQLite gives up at the first bad one. Page numbers start at 1. Format:
/// <https://www.sqlite.org/fileformat2.html>.
struct RawPages {
    static let pageBytes = DatabaseKind.pageBytes
    private static let walChunkBytes: Int = 1 << 20

    /// Is told of each page that is read, and may end the work.
    var progress: IntegrityCheckReporter?
    private let fileSystem: any StorageFileSystem
    private let file: RawFile?
    private var walFile: RawFile?
    /// For each page number, the offset of that page's newest committed version in the write-ahead log.
    private var walOffsetsByPageNumber: [Int: Int] = [:]
    /// How many of the file's pages belong to the database. A commit in the write-ahead log may have truncated it.
    private var filePageCount: Int

    /// Opens the database file without its write-ahead log. A missing file has no pages.
    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.fileSystem = fileSystem
        file = try RawFile(path, fileSystem)
        filePageCount = file.map { ($0.byteCount - 1) / Self.pageBytes + 1 } ?? 0
    }

    var hasWALPages: Bool { !walOffsetsByPageNumber.isEmpty }
    var pageCountUpperBound: Int { filePageCount + walOffsetsByPageNumber.count }

    /// The numbers of all pages in the file or its write-ahead log, ascending.
    var pageNumbers: some Sequence<Int> {
        ([1..<filePageCount + 1] + walOffsetsByPageNumber.keys.filter { $0 > filePageCount }.sorted().map { $0..<$0 + 1 }).joined()
    }

    /// Lays the write-ahead log of `path` over the file's pages. Like SQLite, it takes only whole commits before the first bad frame.
    /// With `passesBadFrames` it goes on to the last commit, and returns false if a bad frame may be of any page. The pages that
    /// it may be of read as zeros, unless a later frame replaces them.
    @discardableResult mutating func overlayWAL(of path: String, passesBadFrames: Bool = false) throws(StorageError) -> Bool {
        // Resolve symbolic links first, since SQLite puts the `-wal` beside the real file.
        let resolved = realpath(path, nil)
        defer { free(resolved) }
        guard let log = try RawFile((resolved.map { String(cString: $0) } ?? path) + "-wal", fileSystem) else { return true }
        self.walFile = log
        var check = WriteAheadLog()
        for offset in stride(from: 0, to: log.byteCount, by: Self.walChunkBytes) {
            check.parse(try log.read(at: offset, count: min(Self.walChunkBytes, log.byteCount - offset)))
        }
        var uncommitted: [Int: Int] = [:]
        var pageCount = filePageCount
        guard let frameCount = passesBadFrames ? check.frameCountPastDamage : check.committedFrameCount else { return false }
        for index in 0..<frameCount {
            let offset: Int = WriteAheadLog.offset(ofFrame: index)
            let header = try log.read(at: offset, count: 8)
            let page: Int = header.bigEndianInteger(at: 0, width: 4)
            uncommitted[page] = offset + WriteAheadLog.frameHeaderBytes
            // A bad frame may have parts of a former version of its page, whose rows have valid checksums.
            if let other = check.solvedPagesOfBadFrames[index] { for lost in [page, other] { uncommitted[lost] = log.byteCount } }
            guard case let committedCount = header.bigEndianInteger(at: 4, width: 4), committedCount > 0 else { continue }
            walOffsetsByPageNumber.merge(exchange(&uncommitted, with: [:])) { $1 }
            pageCount = committedCount
        }
        walOffsetsByPageNumber = walOffsetsByPageNumber.filter { $0.key > 0 && $0.key <= pageCount }
        filePageCount = min(filePageCount, pageCount)
        return true
    }

    func contains(_ number: Int) -> Bool { number >= 1 && number <= filePageCount || walOffsetsByPageNumber[number] != nil }

    /// Returns the newest content of a page, or zeros if there is no such page.
    func read(_ number: Int) throws(StorageError) -> [UInt8] {
        try progress?.recordRead(ofBytes: Self.pageBytes)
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
