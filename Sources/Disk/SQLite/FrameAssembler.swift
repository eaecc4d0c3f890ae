import DecreeCSQLite

/// Assembles SQLite's writes to a write-ahead log into whole frames, and forwards them in log order.
///
/// The order and sizes of these writes depend on the version: SQLite 3.54 writes a frame's header before its page, 3.55 writes it
/// afterwards, and padding can split a write at any byte. So only the offsets identify the bytes. Methods return SQLite result codes.
struct FrameAssembler {
    /// Which part of the write-ahead log a run of forwarded bytes is.
    enum Content {
        case walHeader
        /// A frame's header and its page.
        case frame(Int)
        /// New page data for a frame that this transaction has already written. The frame's header is not changed.
        case page(ofFrame: Int)
        /// Less than a whole frame: a header with a corrected checksum, or a part that SQLite reads or syncs before it writes the rest.
        case fragment
    }

    /// Receives assembled bytes. `isDue` means that they belong to a commit, so they and all earlier ones must reach the file now.
    typealias OutputHandler = (Content, UnsafeRawBufferPointer, _ offset: Int, _ isDue: Bool) -> Int32

    /// The frames that are not forwarded yet. With current SQLite versions there is at most one.
    private var partialFrames: [PartialFrame] = []
    private var reusableFrame: PartialFrame?
    /// The index after the last forwarded frame, or nil if that is unknown.
    private var nextFrameIndex: Int?
    /// Whether the last forwarded frame is a commit frame. SQLite may then only correct checksums, or append frames.
    private var hasForwardedCommit: Bool = false

    /// Whether a commit frame is only partly written, and so was not forwarded. SQLite would then count on a commit that the file lacks.
    var hasIncompleteCommit: Bool { partialFrames.contains(where: \.isCommitFrame) }

    /// Drops the partial frames of a rolled-back transaction. `frameCount` is the log's length, at which the next transaction appends.
    mutating func reset(frameCount: Int?) {
        partialFrames.removeAll(keepingCapacity: true)
        nextFrameIndex = frameCount
        hasForwardedCommit = false
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: Int, to receive: OutputHandler) -> Int32 {
        var done = 0
        while done < bytes.count {
            let (index, start) =
                offset + done < WALLayout.headerBytes ? (PartialFrame.walHeader, offset + done) : WALLayout.position(at: offset + done)
            var code = forwardRewrittenPages(except: index, to: receive)
            guard code == SQLITE_OK else { return code }
            let partialFrame = partialFrame(at: index)
            done += partialFrame.add(UnsafeRawBufferPointer(rebasing: bytes[done...]), at: start)
            code = forwardIfComplete(partialFrame, to: receive)
            guard code == SQLITE_OK else { return code }
        }
        return SQLITE_OK
    }

    /// Forwards all pending bytes. Call it before SQLite reads, measures, truncates or syncs the log.
    mutating func flush(to receive: OutputHandler) -> Int32 {
        var code = forwardRewrittenPages(except: nil, to: receive)
        for partialFrame in partialFrames {
            for range in partialFrame.writtenRanges where code == SQLITE_OK {
                code = partialFrame.forward(range, as: .fragment, isDue: false, to: receive)
            }
        }
        return code
    }

    private mutating func forwardIfComplete(_ partialFrame: PartialFrame, to receive: OutputHandler) -> Int32 {
        if partialFrame.index == PartialFrame.walHeader {
            guard partialFrame.isFullyWritten else { return SQLITE_OK }
            reset(frameCount: 0)
            return partialFrame.forward(partialFrame.fullRange, as: .walHeader, isDue: true, to: receive)
        }
        if hasForwardedCommit, partialFrame.index < nextFrameIndex ?? 0 { return forwardChecksumCorrection(partialFrame, to: receive) }
        while let next = partialFrames.first(where: { $0.isFullyWritten && $0.index <= nextFrameIndex ?? $0.index }) {
            // Remove the frame from `partialFrames` even if its write fails, since SQLite then treats it as unwritten.
            remove(next)
            let code = next.forward(next.fullRange, as: .frame(next.index), isDue: next.isCommitFrame, to: receive)
            guard code == SQLITE_OK else { return code }
            nextFrameIndex = next.index + 1
            hasForwardedCommit = next.isCommitFrame
        }
        return SQLITE_OK
    }

    /// Forwards SQLite's correction of a frame's checksum immediately, since SQLite may publish the commit without any further call.
    private mutating func forwardChecksumCorrection(_ partialFrame: PartialFrame, to receive: OutputHandler) -> Int32 {
        guard partialFrame.writtenRanges.allSatisfy({ $0.upperBound <= WALLayout.frameHeaderBytes }) else {
            return SQLiteError.unsupportedCallCode
        }
        remove(partialFrame)
        return partialFrame.forward(partialFrame.writtenRanges[0], as: .fragment, isDue: true, to: receive)
    }

    /// Forwards the earlier frames for which SQLite has rewritten only the page, except the `current` one. That frame may still get a new
    /// header, as after a rollback to a savepoint. This is ruled out only once SQLite moves on to another frame.
    private mutating func forwardRewrittenPages(except current: Int?, to receive: OutputHandler) -> Int32 {
        while let partialFrame = partialFrames.first(where: { $0.index != current && $0.index < nextFrameIndex ?? 0 && $0.hasOnlyPage }) {
            let code = partialFrame.forward(PartialFrame.page, as: .page(ofFrame: partialFrame.index), isDue: false, to: receive)
            guard code == SQLITE_OK else { return code }
            remove(partialFrame)
        }
        return SQLITE_OK
    }

    private mutating func partialFrame(at index: Int) -> PartialFrame {
        if let partialFrame = partialFrames.first(where: { $0.index == index }) { return partialFrame }
        let partialFrame = reusableFrame.take() ?? PartialFrame()
        partialFrame.begin(at: index)
        partialFrames.append(partialFrame)
        return partialFrame
    }

    private mutating func remove(_ partialFrame: PartialFrame) {
        partialFrames.removeAll { $0 === partialFrame }
        reusableFrame = partialFrame
    }
}

/// The bytes that SQLite has written so far of one frame, or of the log's header.
private final class PartialFrame {
    /// The value of `index` that denotes the write-ahead log's header instead of a frame.
    static let walHeader: Int = -1
    static let page: Range<Int> = WALLayout.frameHeaderBytes..<WALLayout.frameBytes

    private(set) var index: Int = 0
    /// The parts of `bytes` that are written, in the order of their writes.
    private(set) var writtenRanges: [Range<Int>] = []
    private let bytes: UnsafeMutableRawBufferPointer = .allocate(byteCount: WALLayout.frameBytes, alignment: 8)

    deinit { bytes.deallocate() }

    var fullRange: Range<Int> { 0..<(index == Self.walHeader ? WALLayout.headerBytes : WALLayout.frameBytes) }
    var isFullyWritten: Bool { hasWrittenRange(fullRange) }
    var hasOnlyPage: Bool { hasWrittenRange(Self.page) && writtenRanges.allSatisfy { $0.lowerBound >= Self.page.lowerBound } }

    var isCommitFrame: Bool {
        index != Self.walHeader && hasWrittenRange(0..<WALLayout.frameHeaderBytes)
            && WALLayout.FrameHeader(UnsafeRawBufferPointer(bytes)).pageCount > 0
    }

    func begin(at index: Int) {
        self.index = index
        writtenRanges.removeAll(keepingCapacity: true)
    }

    /// Copies as much of `chunk` as fits into this frame, and returns the number of bytes copied.
    func add(_ chunk: UnsafeRawBufferPointer, at start: Int) -> Int {
        let range = start..<min(start + chunk.count, fullRange.upperBound)
        UnsafeMutableRawBufferPointer(rebasing: bytes[range]).copyMemory(from: UnsafeRawBufferPointer(rebasing: chunk[..<range.count]))
        writtenRanges.append(range)
        return range.count
    }

    func forward(_ range: Range<Int>, as content: FrameAssembler.Content, isDue: Bool, to receive: FrameAssembler.OutputHandler) -> Int32 {
        let start = index == Self.walHeader ? 0 : WALLayout.offset(ofFrame: index)
        return receive(content, UnsafeRawBufferPointer(rebasing: bytes[range]), start + range.lowerBound, isDue)
    }

    private func hasWrittenRange(_ wanted: Range<Int>) -> Bool {
        var next = wanted.lowerBound
        while next < wanted.upperBound, let range = writtenRanges.first(where: { $0.contains(next) }) { next = range.upperBound }
        return next >= wanted.upperBound
    }
}
