import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite

/// The segment files `PREFIX.SLOT.log` in which a continuous backup keeps a shard's log. They are append-only, so a copy taken at any
/// moment has a valid prefix of each.
///
/// A segment has the entries from its slot on, and is valid up to where the next one begins. It is a series of frames, each with three u64
/// (last slot, length of the body, checksum of the body) and then the body, a `LogPage`. If the slot is 0, the body is instead a
/// `FutureStampCorrection`, as three u64.
final class LogSegmentFiles {
    private struct Frame {
        let lastSlot: Slot
        let checksum: UInt64
        let uncheckedBody: ArraySlice<UInt8>

        /// The frame's body, or nil if it does not match its checksum.
        var verifiedBody: [UInt8]? {
            let body = Array(uncheckedBody)
            return Checksum.of(body, seed: lastSlot.rawValue) == checksum ? body : nil
        }
    }

    private let pathPrefix: String
    private let fileSystem: any StorageFileSystem
    private let externalCopiesStarted: () -> Int
    /// The value of `externalCopiesStarted` at the last append. If a copy of the directory has begun since, a new segment is started.
    private var externalCopiesAtLastAppend: Int = 0
    private var cachedSegmentStartSlots: [Slot]?
    private var knownByteCount: UInt64?
    /// The segment file that appends go to. A segment of an earlier process is never continued, since it may end in half a frame.
    private var openSegment: (path: String, byteCount: UInt64)?

    private static let segmentRolloverBytes: UInt64 = 4 << 20
    private static let frameHeaderBytes: Int = 24

    /// `prefix` is the segments' path without `.SLOT.log`, and has to include a directory. `externalCopiesStarted` returns how often
    /// another program, such as `rsync`, has begun to copy that directory.
    init(_ prefix: String, _ fileSystem: any StorageFileSystem, externalCopiesStarted: @escaping () -> Int) {
        self.pathPrefix = prefix
        self.fileSystem = fileSystem
        self.externalCopiesStarted = externalCopiesStarted
    }

    /// Appends consecutive entries, and syncs them. The name of a new segment file is durable only once the caller syncs the directory.
    ///
    /// A killed backup process may have left segments beyond its last recorded slot. These are overwritten under the same names, and never
    /// deleted. If they were deleted, an incremental copy of the directory could keep the old file, which would hide later entries there.
    func append(_ entries: [SlottedEntry]) throws(StorageError) {
        var rest = entries[...]
        while let first = rest.first?.slot {
            let all = try segmentStartSlots()
            let next = all.first { $0 > first } ?? Slot(.max)
            let page = Array(rest.prefix { $0.slot < next })
            let last = first.advanced(by: page.count - 1)
            let frame = Self.encodeFrame(LogPage(page, lastAvailableSlot: last).bytes, last: last)
            // A segment must not grow while another program copies the directory. Check for that as late as possible, just before the
            // write.
            let copies = externalCopiesStarted()
            if copies != externalCopiesAtLastAppend || openSegment?.byteCount ?? .max >= Self.segmentRolloverBytes || all.contains(first) {
                try fileSystem.delete(segmentPath(first))
                openSegment = (segmentPath(first), 0)
                cachedSegmentStartSlots = all.filter { $0 < first } + [first] + all.filter { $0 > first }
            }
            externalCopiesAtLastAppend = copies
            try write(frame)
            rest = rest.dropFirst(page.count)
        }
    }

    func addStampCorrection(_ correction: EntryWriteTimes.FutureStampCorrection) throws(StorageError) {
        let body: [UInt8] = Self.encodeIntegers([
            correction.correctedSlots.lowerBound.rawValue, correction.correctedSlots.upperBound.rawValue,
            correction.correctedUnixMilliseconds,
        ])
        try write(Self.encodeFrame(body, last: .none))
    }

    /// Returns the entries after `reached` and up to `end`, as far as one segment has them. The result is empty if the files end before
    /// that range. Throws if the first frame that is needed is damaged.
    func readEntryBatch(after reached: Slot, through end: Slot) throws(StorageError) -> [SlottedEntry] {
        let all = try segmentStartSlots()
        guard let first = all.last(where: { $0 <= reached.next }) else { return [] }
        let limit = min(end, all.first { $0 > first }?.advanced(by: -1) ?? end)
        var page: [SlottedEntry] = []
        for frame in try readFrames(ofSegmentAt: first) where frame.lastSlot > reached {
            let rows = frame.verifiedBody.flatMap { try? LogPage(bytes: $0) }?.entries ?? []
            let wanted = rows.filter { $0.slot > reached && $0.slot <= limit }
            guard wanted.first?.slot == reached.advanced(by: page.count + 1) else {
                guard page.isEmpty else { break }
                throw .damaged(segmentPath(first), "slot \(reached.next) is not what was written")
            }
            page += wanted
            if frame.lastSlot >= limit { break }
        }
        return page
    }

    /// Returns the corrected write times of entries whose timestamps lay in the future, ascending by slot. It reads all segments up to
    /// `end`.
    func stampCorrections(through end: Slot) throws(StorageError) -> [EntryWriteTimes.FutureStampCorrection] {
        var all: [EntryWriteTimes.FutureStampCorrection] = []
        for first in try segmentStartSlots() where first <= end {
            for frame in try readFrames(ofSegmentAt: first) where frame.lastSlot == .none {
                guard let (low, high, time) = frame.verifiedBody.flatMap(Self.decodeThreeIntegers), low <= high else { continue }
                while let former = all.last, former.correctedSlots.lowerBound >= Slot(low) { all.removeLast() }
                all.append(EntryWriteTimes.FutureStampCorrection(correctedSlots: Slot(low)...Slot(high), correctedUnixMilliseconds: time))
            }
        }
        return all
    }

    /// Returns the total size of the segment files. Only the first call measures them, so a segment rewritten later may count twice.
    func byteCount() throws(StorageError) -> UInt64 {
        if let knownByteCount { return knownByteCount }
        var sum: UInt64 = 0
        for first in try segmentStartSlots() { sum += try fileSystem.byteCount(of: segmentPath(first)) ?? 0 }
        knownByteCount = sum
        return sum
    }

    /// Throws if a segment that this instance has listed or written no longer exists.
    func checkSegmentsExist() throws(StorageError) {
        for first in try segmentStartSlots() where try fileSystem.byteCount(of: segmentPath(first)) == nil {
            throw .damaged(segmentPath(first), "it is gone")
        }
    }

    private func segmentPath(_ first: Slot) -> String { "\(pathPrefix).\(first.rawValue).log" }

    private func segmentStartSlots() throws(StorageError) -> [Slot] {
        if let listed = cachedSegmentStartSlots { return listed }
        let slash = pathPrefix.lastIndex(of: "/") ?? pathPrefix.startIndex
        let stem = "\(pathPrefix[slash...].dropFirst())."
        let names = try fileSystem.names(in: String(pathPrefix[..<slash])).filter { $0.hasPrefix(stem) && $0.hasSuffix(".log") }
        let numbers = names.compactMap { UInt64($0.dropFirst(stem.count).dropLast(".log".count)) }
        let slots = numbers.filter { $0 < Int64.max }.sorted().map { Slot($0) }
        cachedSegmentStartSlots = slots
        return slots
    }

    private static func encodeFrame(_ body: [UInt8], last: Slot) -> [UInt8] {
        encodeIntegers([last.rawValue, UInt64(body.count), Checksum.of(body, seed: last.rawValue)]) + body
    }

    private func write(_ frame: [UInt8]) throws(StorageError) {
        invariant(openSegment != nil, "a correction follows its entries")
        guard let (path, offset) = openSegment else { return }
        try fileSystem.write(frame, to: path, at: offset)
        try fileSystem.sync(path)
        openSegment = (path, offset + UInt64(frame.count))
        knownByteCount? += UInt64(frame.count)
    }

    /// Reads the frames of the segment that begins at slot `first`, without a last frame that is cut short.
    private func readFrames(ofSegmentAt first: Slot) throws(StorageError) -> [Frame] {
        guard let byteCount = try fileSystem.byteCount(of: segmentPath(first)), byteCount > 0 else { return [] }
        var rest = try fileSystem.read(segmentPath(first), at: 0, count: Int(byteCount))[...]
        var frames: [Frame] = []
        while let (last, length, checksum) = Self.decodeThreeIntegers(Array(rest.prefix(Self.frameHeaderBytes))),
            length <= rest.count - Self.frameHeaderBytes
        {
            frames.append(
                Frame(lastSlot: Slot(last), checksum: checksum, uncheckedBody: rest.dropFirst(Self.frameHeaderBytes).prefix(Int(length))))
            rest = rest.dropFirst(Self.frameHeaderBytes + Int(length))
        }
        return frames
    }

    private static func encodeIntegers(_ numbers: [UInt64]) -> [UInt8] {
        var writer = ByteWriter()
        for number in numbers { writer.write(number) }
        return writer.bytes
    }

    private static func decodeThreeIntegers(_ bytes: [UInt8]) -> (UInt64, UInt64, UInt64)? {
        func read(_ reader: inout ByteReader) throws(CodingError) -> (UInt64, UInt64, UInt64) {
            (try reader.read(), try reader.read(), try reader.read())
        }
        return try? ByteReader.reading(bytes, read)
    }
}
