import DecreeHashing

/// One version of a database page, identified by the page's number and the checksum of its contents.
package struct PageVersion: Hashable, Sendable {
    /// The page number, counted from 1.
    package let page: UInt32
    package let checksum: UInt32

    package init(page: UInt32, checksum: UInt32) {
        self.page = page
        self.checksum = checksum
    }
}

/// The expected checksum of each page of a database file, and of each frame of its write-ahead log (docs/internals/page-sums.md).
package struct PageChecksumMap: Sendable {
    private struct Frame {
        let version: PageVersion
        /// Whether a checkpoint of this process wrote the frame into the database file.
        var isCheckpointed = false
    }

    /// The checksums of the file's pages, starting with page 1.
    package private(set) var stored: [UInt32]
    /// The size of the database in pages, as of its last commit.
    package private(set) var pageCount: Int
    private var frames: [Frame]
    private(set) var committedFrameCount: Int
    /// How many frames are known to be in the database file.
    private var checkpointedFrameCount = 0

    /// Creates a map from the page checksums as of the last commit, and the committed frames.
    package init(checksums: [UInt32], frames: [PageVersion] = []) {
        stored = checksums
        pageCount = checksums.count
        self.frames = frames.map { Frame(version: $0) }
        committedFrameCount = frames.count
    }

    /// Creates a map that learns each checksum from the first read of its page.
    package init(unknownBytes byteCount: UInt64) {
        self.init(checksums: Array(repeating: PageChecksum.unknown, count: Int(byteCount) / PageChecksum.pageBytes))
    }

    // MARK: The file

    /// Checks a page that was read from the file, and learns its checksum if that is unknown. Returns false on a mismatch.
    mutating func recordRead(of page: Int, checksum: UInt32) -> Bool {
        if page <= stored.count {
            if stored[page - 1] == PageChecksum.unknown { stored[page - 1] = checksum }
            if stored[page - 1] == checksum { return true }
        }
        // Also accept the checksum of an uncheckpointed frame, since another program's checkpoint may have copied it into the file.
        for frame in frames[checkpointedFrameCount...].reversed() where frame.version.page == page {
            if frame.version.checksum == checksum { return true }
            if frame.isCheckpointed { break }
        }
        return false
    }

    /// Whether the page has no pending frame in the write-ahead log, so that no checkpoint of any process can be changing it.
    func isPageStable(_ page: Int) -> Bool {
        page <= min(pageCount, stored.count) && !frames[checkpointedFrameCount...].contains { $0.version.page == page }
    }

    /// Records the checksum of a page that was written directly to the file, in a database without a write-ahead log.
    mutating func recordWrite(of page: Int, checksum: UInt32) {
        storeChecksum(checksum, of: page)
        pageCount = stored.count
    }

    mutating func recordTruncation(toPages count: Int) {
        stored.resize(toPages: count)
        pageCount = count
    }

    // MARK: The write-ahead log

    /// Returns the page number and checksum of a write-ahead log frame, or nil if this process knows of no such frame.
    func frame(_ index: Int) -> PageVersion? { index < frames.count ? frames[index].version : nil }

    /// Records a written frame. Returns false if another program changed the write-ahead log.
    mutating func recordFrame(_ index: Int, _ version: PageVersion) -> Bool {
        guard (committedFrameCount...frames.count).contains(index) else { return false }
        if index == frames.count { frames.append(Frame(version: version)) } else { frames[index] = Frame(version: version) }
        return true
    }

    /// The committed frames that the next checkpoint may copy, and the index of the first of them.
    var uncheckpointedFrames: (start: Int, versions: [PageVersion]) {
        let start =
            frames[checkpointedFrameCount..<committedFrameCount].lastIndex(where: \.isCheckpointed).map { $0 + 1 } ?? checkpointedFrameCount
        return (start, frames[start..<committedFrameCount].map(\.version))
    }

    func uncommittedPageVersions(through index: Int) -> [PageVersion] { frames[committedFrameCount...index].map(\.version) }

    mutating func dropUncommittedFrames() { frames.removeLast(frames.count - committedFrameCount) }

    mutating func commit(through index: Int, pageCount: Int) {
        committedFrameCount = index + 1
        self.pageCount = pageCount
    }

    mutating func markCheckpointed(ofFrame index: Int) {
        frames[index].isCheckpointed = true
        storeChecksum(frames[index].version.checksum, of: Int(frames[index].version.page))
    }

    /// Records a checkpoint that copied all frames.
    mutating func recordFullCheckpoint() {
        stored.apply(frames[checkpointedFrameCount..<committedFrameCount].lazy.map(\.version), pageCount: pageCount)
        checkpointedFrameCount = committedFrameCount
    }

    mutating func recordWALRestart() {
        frames = []
        committedFrameCount = 0
        checkpointedFrameCount = 0
    }

    private mutating func storeChecksum(_ checksum: UInt32, of page: Int) {
        if page > stored.count { stored.resize(toPages: page) }
        stored[page - 1] = checksum
    }
}

extension [UInt32] {
    /// Updates this list of page checksums with the pages that one or more commits have written.
    package mutating func apply(_ versions: some Sequence<PageVersion>, pageCount: Int) {
        resize(toPages: pageCount)
        for version in versions where indices.contains(Int(version.page) - 1) { self[Int(version.page) - 1] = version.checksum }
    }

    /// Resizes the list, and marks the checksums of new pages as unknown. That of the lock-byte page stays so: SQLite never writes it.
    fileprivate mutating func resize(toPages pageCount: Int) {
        if pageCount < count { removeLast(count - pageCount) }
        append(contentsOf: repeatElement(PageChecksum.unknown, count: pageCount - count))
    }
}
