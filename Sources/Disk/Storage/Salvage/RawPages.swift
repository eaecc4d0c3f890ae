import DecreeSQLite
import Glibc

/// The pages of a database, read without SQLite, which gives up at the first bad one. They count from 1.
/// Format: <https://www.sqlite.org/fileformat2.html>.
struct RawPages {
    static let size = DatabaseKind.pageBytes

    private let file: RawFile?
    private var log: RawFile?
    /// Where the write-ahead log has the newest committed content of a page.
    private var logOffsets: [Int: Int] = [:]
    /// The pages of the file that belong to the database.
    private var filePageCount: Int

    /// The file alone. A missing one has no pages.
    init(path: String) throws(StorageError) {
        file = try RawFile(path)
        filePageCount = file.map { ($0.byteCount - 1) / Self.size + 1 } ?? 0
    }

    var hasLog: Bool { !logOffsets.isEmpty }
    var countMax: Int { filePageCount + logOffsets.count }

    /// Ascending.
    var numbers: some Sequence<Int> {
        ([1..<filePageCount + 1] + logOffsets.keys.filter { $0 > filePageCount }.sorted().map { $0..<$0 + 1 }).joined()
    }

    /// Adds the commits that SQLite would accept of the write-ahead log beside `path`.
    mutating func addLog(of path: String) throws(StorageError) {
        // Like SQLite, follow a link first.
        let resolved = realpath(path, nil)
        defer { free(resolved) }
        guard let log = try RawFile((resolved.map { String(cString: $0) } ?? path) + "-wal") else { return }
        self.log = log
        var check = WriteAheadLog()
        check.read(try log.read(at: 0, count: WriteAheadLog.headerBytes))
        var uncommitted: [Int: Int] = [:]
        var pageCount = filePageCount
        let frameBytes = WriteAheadLog.frameBytes
        for offset in stride(from: WriteAheadLog.headerBytes, through: log.byteCount - frameBytes, by: frameBytes) {
            let frame = try log.read(at: offset, count: frameBytes)
            check.read(frame)
            guard check.firstBad == nil, case let page = frame.number(at: 0, width: 4), page > 0 else { break }
            uncommitted[page] = offset + frameBytes - Self.size
            guard case let committedCount = frame.number(at: 4, width: 4), committedCount > 0 else { continue }
            logOffsets.merge(exchange(&uncommitted, with: [:])) { $1 }
            pageCount = committedCount
        }
        logOffsets = logOffsets.filter { $0.key <= pageCount }
        filePageCount = min(filePageCount, pageCount)
    }

    func contains(_ number: Int) -> Bool { number >= 1 && number <= filePageCount || logOffsets[number] != nil }

    /// A page that is not there has only zeros.
    func read(_ number: Int) throws(StorageError) -> [UInt8] {
        if let log, let offset = logOffsets[number] { return try log.read(at: offset, count: Self.size) }
        guard let file, contains(number) else { return [UInt8](repeating: 0, count: Self.size) }
        return try file.read(at: (number - 1) * Self.size, count: Self.size)
    }
}

/// Page numbers, in a few bits each.
struct PageNumbers {
    private var words: [Int: UInt64] = [:]

    func contains(_ number: Int) -> Bool { words[number >> 6, default: 0] >> (number & 63) & 1 == 1 }

    mutating func insert(_ number: Int) { words[number >> 6, default: 0] |= 1 << (number & 63) }
}
