import DecreeHashing
import DecreeSQLite

/// Parses SQLite's write-ahead log (WAL) frame by frame, to find damage that SQLite would ignore.
///
/// SQLite treats the first bad frame as the end of the WAL, and does not report what comes after it. That is right for a tail that was torn
/// by a power loss. But if the disk has flipped a bit in the middle, SQLite silently loses synced commits. So this parser reads on to the
/// end. Format: <https://www.sqlite.org/fileformat2.html#the_write_ahead_log>.
struct WriteAheadLog {
    /// The number of the first frame that SQLite will reject, counted from 1. It is 0 if the header is bad.
    private(set) var firstBadFrame: Int?
    /// Whether a commit frame lies at or after the first bad frame. SQLite would silently drop that transaction.
    private(set) var hasCommitAfterBadFrame = false
    /// Whether a synced commit is damaged: a valid frame of a later transaction follows the first bad frame. In a file that syncs each
    /// commit, such as a ledger, this proves that the bad frame was damaged after its sync, and not torn by a crash.
    private(set) var hasDamagedSyncedCommit = false
    /// Whether leftover frames follow the last commit that SQLite will accept. If they stayed, SQLite's new frames would mix with them.
    private(set) var hasTornTail = false

    /// All frames of the file, whether SQLite accepts them or not.
    private(set) var frames: [PageVersion] = []
    /// The database's size in pages after each commit, keyed by the index of the commit frame.
    private(set) var pageCountByCommitFrame: [Int: Int] = [:]
    private(set) var committedFrameCount = 0
    /// The number of frames written since SQLite last restarted the WAL. Frames after them are leftovers from before that restart.
    private(set) var frameCountSinceRestart = 0
    /// The number of frames up to the last intact commit, including any bad frames before it. Nil if it is unknown which page such a bad
    /// frame held, since an outdated version of that page would then look intact.
    private(set) var salvageableFrameCount: Int? = 0
    /// For each bad frame, by index: the page number recomputed from its checksum. It is right if only the stored number is damaged.
    private(set) var recomputedPageByBadFrame: [Int: Int] = [:]
    private var hasFrameOfUnknownPage = false
    private var hasZeroHeader = false

    /// Whether a table's write-ahead log has commits that SQLite would drop. An all-zero header does not count as a loss: `FileLayer`
    /// zeroes the header on purpose, after a complete checkpoint and before it truncates the file.
    var hasUnrecoverableTableCommits: Bool { hasCommitAfterBadFrame && !hasZeroHeader }

    /// The frames that SQLite will accept.
    var committedFrames: [PageVersion] { Array(frames.prefix(committedFrameCount)) }

    private var unparsedBytes: [UInt8] = []
    /// The two salt values of the WAL's header, which each frame repeats. They change whenever SQLite restarts the WAL.
    private(set) var salts: ArraySlice<UInt8>?
    private var hasBigEndianChecksums = false
    /// The values that may seed the next frame's checksum, since each checksum continues from the previous frame's. Normally that is the
    /// stored one. After a bad frame the computed one is tried too, since the damage may be in either the stored checksum or the data.
    private var checksumSeedCandidates: [FrameChecksum] = []
    private var wasPreviousFrameCommit = true

    /// How much of the file is read at a time. It is small enough that the allocator reuses one chunk's memory for the next.
    private static let chunkBytes: Int = 1 << 16
    static let headerBytes = 32
    static let frameHeaderBytes = 24
    static let frameBytes = frameHeaderBytes + DatabaseKind.pageBytes

    /// The offset of a frame in the file. Frames count from 0 here.
    static func offset(ofFrame index: Int) -> Int { headerBytes + index * frameBytes }

    init() {}

    /// Reads the whole file. A missing one is an empty log, and an unreadable sector is damage.
    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let byteCount = Int(try fileSystem.byteCount(of: path) ?? 0)
        for offset in stride(from: 0, to: byteCount, by: Self.chunkBytes) {
            parse(try fileSystem.readPastBadSectors(path, at: offset, count: min(Self.chunkBytes, byteCount - offset)))
        }
    }

    /// Parses the next chunk of the file. An incomplete frame is kept for the next call.
    private mutating func parse(_ chunk: [UInt8]) {
        unparsedBytes += chunk
        var rest = unparsedBytes[...]
        if checksumSeedCandidates.isEmpty {
            guard rest.count >= Self.headerBytes else { return }
            readHeader(rest.prefix(Self.headerBytes))
            rest = rest.dropFirst(Self.headerBytes)
        }
        while rest.count >= Self.frameBytes {
            readFrame(rest.prefix(Self.frameBytes))
            rest = rest.dropFirst(Self.frameBytes)
        }
        unparsedBytes = Array(rest)
    }

    private mutating func readHeader(_ header: ArraySlice<UInt8>) {
        hasBigEndianChecksums = header.bigEndianUInt32(at: 0) & 1 == 1
        let stored = FrameChecksum(stored: header, at: 24)
        var computed = FrameChecksum()
        computed.add(header.prefix(24), isBigEndian: hasBigEndianChecksums)
        checksumSeedCandidates = [stored, computed]
        // A header of zeros has the checksum zero and would pass as valid, so it needs its own test.
        hasZeroHeader = header.allSatisfy { $0 == 0 }
        if stored == computed, !hasZeroHeader {
            salts = header.dropFirst(16).prefix(8)
            checksumSeedCandidates = [stored]
        } else {
            // Count a bad header as damage. If frames follow, it can't be a torn write, since SQLite syncs the header first. `readFrame`
            // then gets the salts from the frames, each of which has a copy.
            firstBadFrame = 0
        }
    }

    private mutating func readFrame(_ frame: ArraySlice<UInt8>) {
        let page = frame.bigEndianUInt32(at: 0)
        let sum = frame.dropFirst(Self.frameHeaderBytes).withUnsafeBytes { PageChecksum.of($0, page: Int(page)) }
        frames.append(PageVersion(page: page, checksum: sum))
        if case let count = frame.bigEndianUInt32(at: 4), count > 0 { pageCountByCommitFrame[frames.count - 1] = Int(count) }
        let stored = FrameChecksum(stored: frame, at: 16)
        let found = frame.dropFirst(8).prefix(8)
        // If the header was bad, take the salts from the first frame in which they are not zero. A zeroed sector that has destroyed the
        // header also covers the first frame's salts.
        if salts == nil, found.contains(where: { $0 != 0 }) { salts = found }
        // Tolerate one flipped bit in the salts. One salt is random, so a leftover frame from before a restart differs in more bits.
        let wrongBitCount = salts.map { zip($0, found).reduce(0) { $0 + ($1.0 ^ $1.1).nonzeroBitCount } }
        let isOfThisLog = wrongBitCount ?? .max <= 1
        let computed = checksumSeedCandidates.map { link in
            var checksum = link
            checksum.add(frame.prefix(8), isBigEndian: hasBigEndianChecksums)
            checksum.add(frame.dropFirst(Self.frameHeaderBytes), isBigEndian: hasBigEndianChecksums)
            return checksum
        }
        let isLinked = wrongBitCount == 0 && computed.contains(stored)
        if firstBadFrame == nil, !isLinked { firstBadFrame = frames.count }
        let isCommit = isOfThisLog && frame.bigEndianUInt32(at: 4) != 0
        if isOfThisLog { (hasTornTail, frameCountSinceRestart) = (firstBadFrame != nil || !isCommit, frames.count) }
        if !isLinked, !hasFrameOfUnknownPage { recordBadFrame(frame, stored, hasOwnSalts: isOfThisLog) }
        if isLinked, isCommit { salvageableFrameCount = hasFrameOfUnknownPage ? nil : frames.count }
        if firstBadFrame == nil {
            if isCommit { committedFrameCount = frames.count }
        } else {
            if isCommit { hasCommitAfterBadFrame = true }
            if isLinked, wasPreviousFrameCommit { hasDamagedSyncedCommit = true }
        }
        checksumSeedCandidates = isLinked ? [stored] : [stored, computed[0]]
        wasPreviousFrameCommit = isCommit
    }

    /// Works out which page a bad frame may belong to. If its salts are intact, either the stored page number is damaged or the bytes after
    /// the salts are. In the first case the number can be recomputed from the checksum, provided that the previous frame is intact.
    private mutating func recordBadFrame(_ frame: ArraySlice<UInt8>, _ stored: FrameChecksum, hasOwnSalts: Bool) {
        if hasOwnSalts, frames.count == 1, firstBadFrame == 0 { return hasFrameOfUnknownPage = !isIntactDespiteBadHeader(frame, stored) }
        guard hasOwnSalts, let seed = checksumSeedCandidates.first, checksumSeedCandidates.count == 1 else {
            return hasFrameOfUnknownPage = true
        }
        let page: UInt32 = stored.solveForFirstWord(
            before: frame.dropFirst(Self.frameHeaderBytes), seed: seed, isBigEndian: hasBigEndianChecksums)
        recomputedPageByBadFrame[frames.count - 1] = Int(page)
    }

    /// Whether the first frame is intact although the WAL header, which seeds its checksum, is damaged. Half of the checksum can still be
    /// verified, since all header fields except the checkpoint count are constant or repeated in the frame.
    private func isIntactDespiteBadHeader(_ frame: ArraySlice<UInt8>, _ stored: FrameChecksum) -> Bool {
        var seed = FrameChecksum()
        seed.add([0x37, 0x7F, 0x06, hasBigEndianChecksums ? 0x83 : 0x82, 0, 0x2D, 0xE2, 0x18], isBigEndian: hasBigEndianChecksums)
        let rest = frame.dropFirst(8).prefix(8) + frame.prefix(8) + frame.dropFirst(Self.frameHeaderBytes)
        return stored.solveForFirstWord(before: rest, seed: seed, isBigEndian: hasBigEndianChecksums) == DatabaseKind.pageBytes
    }
}

/// The checksum of SQLite's write-ahead log. It is cumulative: each frame's checksum continues from that of the frame before.
private struct FrameChecksum: Equatable {
    private var firstWord: UInt32 = 0
    private var secondWord: UInt32 = 0

    init() {}

    init(stored bytes: ArraySlice<UInt8>, at offset: Int) {
        firstWord = bytes.bigEndianUInt32(at: offset)
        secondWord = bytes.bigEndianUInt32(at: offset + 4)
    }

    mutating func add(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool) {
        bytes.withUnsafeBytes { buffer in
            for offset in stride(from: 0, to: buffer.count - 7, by: 8) {
                let left = buffer.loadUnaligned(fromByteOffset: offset, as: UInt32.self)
                let right = buffer.loadUnaligned(fromByteOffset: offset + 4, as: UInt32.self)
                firstWord &+= (isBigEndian ? left.bigEndian : left.littleEndian) &+ secondWord
                secondWord &+= (isBigEndian ? right.bigEndian : right.littleEndian) &+ firstWord
            }
        }
    }

    /// Inverts the checksum to recover a lost word. Given that `seed`, eight unknown bytes and then `bytes` produce this checksum, returns
    /// the first four of the unknown bytes as a word.
    func solveForFirstWord(before bytes: ArraySlice<UInt8>, seed: FrameChecksum, isBigEndian: Bool) -> UInt32 {
        func word(_ number: UInt32) -> UInt32 { isBigEndian ? number : number.byteSwapped }
        var (first, second) = (firstWord, secondWord)
        for offset in stride(from: bytes.count - 8, through: 0, by: -8) {
            second &-= word(bytes.bigEndianUInt32(at: offset + 4)) &+ first
            first &-= word(bytes.bigEndianUInt32(at: offset)) &+ second
        }
        return word(first &- seed.firstWord &- seed.secondWord)
    }
}

extension ArraySlice<UInt8> {
    /// Reads the four bytes at `offset` from the start of the slice as a big-endian number.
    fileprivate func bigEndianUInt32(at offset: Int) -> UInt32 {
        self[(startIndex + offset)..<(startIndex + offset + 4)].reduce(0) { $0 << 8 | UInt32($1) }
    }
}
