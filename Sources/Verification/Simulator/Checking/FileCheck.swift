import DecreeFaultVFS

/// Checks the size of one database and of its write-ahead log.
final class FileCheck {
    private let disk: SimulatedDisk
    private let path: String
    private let checkpointFrames: Int
    private static let pageBytes = 4096
    private static let frameBytes = 4096 + 24
    private static let logHeaderBytes = 32
    /// Pages for the schema, the first page of each table, and pages that are free for a while.
    private static let basePages = 40
    /// The most bytes that any work item has written to write-ahead logs. No commit was larger.
    private var commitBytesMax = 0
    private var foundBytes = 0
    private var most = Content()

    /// What a database file has to hold.
    struct Content {
        var bytes = 0
        var rows = 0
        /// Rows that are large enough to need pages of their own.
        var largeRows = 0

        static let largeRowBytesMin = 900

        mutating func add(bytes count: Int) {
            bytes += count
            rows += 1
            if count >= Self.largeRowBytesMin { largeRows += 1 }
        }

        mutating func raise(to other: Content) {
            bytes = max(bytes, other.bytes)
            rows = max(rows, other.rows)
            largeRows = max(largeRows, other.largeRows)
        }
    }

    init(_ disk: SimulatedDisk, path: String, checkpointFrames: Int) {
        self.disk = disk
        self.path = path
        self.checkpointFrames = checkpointFrames
    }

    /// A new process appends to the write-ahead log that it finds, until its own first checkpoint. It can't reuse the log earlier, because
    /// nothing on disk says how much of it the last process had copied to the database.
    func processStarted() { foundBytes = disk.byteCount(of: path + "-wal") }

    /// Allows for a long reader. The log grows while the reader is open, until writes stop at `framesMax`, and keeps that size for a while.
    func readerOpened(framesMax: Int) { foundBytes = max(foundBytes, Self.logHeaderBytes + framesMax * Self.frameBytes) }

    /// Checks the log's size after a work item. `bytesBefore` is what had been written to logs before it. A checkpoint is due once the log
    /// has `checkpointFrames` frames, and the first commit after it starts the log from the beginning. If that commit is itself large, one
    /// more may follow before the next checkpoint.
    func logProblem(since bytesBefore: Int) -> String? {
        commitBytesMax = max(commitBytesMax, disk.counters.writeAheadLog.bytesWritten - bytesBefore)
        let size = disk.byteCount(of: path + "-wal")
        let most = max(foundBytes, Self.logHeaderBytes + checkpointFrames * Self.frameBytes) + 2 * commitBytesMax
        return size > most ? "bounds: \(path)-wal has \(size) bytes, and \(most) is the most" : nil
    }

    func hasHeld(_ content: Content) { most.raise(to: content) }

    /// Checks the database's size. SQLite reuses free pages, pages are at least half full, and a large row wastes less than two pages.
    func problem(_ content: Content) -> String? {
        hasHeld(content)
        let size = disk.byteCount(of: path)
        let bound = Self.basePages * Self.pageBytes + 2 * (most.bytes + most.rows * 64) + most.largeRows * 2 * Self.pageBytes
        return size > bound ? "bounds: \(path) has \(size) bytes for \(most.rows) rows, and \(bound) is the most" : nil
    }
}
