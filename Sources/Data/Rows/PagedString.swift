import DecreeHashing

/// A long string, split into copy-on-write pages. Changing a shared string copies only one page and two short arrays.
package struct PagedString: Sendable {
    /// What restores a string from a later version of it: the old contents of the blocks that have changed.
    package struct ReverseDelta: Sendable {
        fileprivate let count: Int
        fileprivate var offsets: [Int] = []
        /// The old bytes of the blocks at `offsets`, concatenated. Only the last block may be short.
        fileprivate var blocks: Bytes = []

        package var byteCount: Int { 8 * offsets.count + blocks.count }

        /// Restores the earlier version. `bytes` must hold the later one.
        package func apply(to bytes: inout Bytes) {
            bytes.grow(to: count)
            bytes.removeLast(bytes.count - count)
            for (index, offset) in offsets.enumerated() {
                let block = blocks[(index * PagedString.blockBytes)...].prefix(PagedString.blockBytes)
                bytes.replaceSubrange(offset..<offset + block.count, with: block)
            }
        }
    }

    /// The page size, a multiple of `blockBytes`.
    private static let pageBytes: Int = 4096
    private static let pagesPerGroup: Int = 64
    /// The size of the blocks over which the digest is computed. It is therefore part of the log's format.
    private static let blockBytes: Int = 128

    /// The pages, in groups of `pagesPerGroup`. All groups and pages but the last are full.
    private var pageGroups: [[Bytes]] = []
    package private(set) var count: Int = 0
    /// The hash of the string (`StringValue.digest`), updated on each write.
    private(set) var digest: UInt64 = 0

    init(_ bytes: Bytes) { write(bytes, at: 0) }

    /// The sum of the blocks' checksums, each seeded with its position. `offset` is the position of `bytes`, at the start of a block.
    static func digest(of bytes: ArraySlice<UInt8>, at offset: Int) -> UInt64 {
        bytes.withUnsafeBytes { bytes in
            stride(from: 0, to: bytes.count, by: blockBytes).reduce(0) { sum, start in
                sum &+ Checksum.of(block(of: bytes, at: start), seed: Checksum.combine(0, UInt64(offset + start)))
            }
        }
    }

    /// The page that holds this position, and where the page starts.
    func page(at offset: Int) -> (start: Int, bytes: Bytes) {
        let number = offset / Self.pageBytes
        return (number * Self.pageBytes, pageGroups[number / Self.pagesPerGroup][number % Self.pagesPerGroup])
    }

    /// Returns the same checksum as `Checksum.of` for the whole string.
    package func checksum(seed: UInt64) -> UInt64 {
        var sum: (state: UInt64, tail: UInt64) = (Checksum.begin(seed: seed), 0)
        for page in pageGroups.joined() { sum = page.withUnsafeBytes { Checksum.words(of: $0, sum.state) } }
        return Checksum.finish(sum.state, sum.tail, UInt64(count))
    }

    /// Writes `bytes` at `offset`, which must be at most `count`. The string grows as needed.
    mutating func write(_ bytes: Bytes, at offset: Int) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let position = offset + rest.startIndex
            let part = rest.prefix(Self.pageBytes - position % Self.pageBytes)
            write(part, inPage: position / Self.pageBytes, at: position % Self.pageBytes)
            rest = rest.dropFirst(part.count)
        }
        count = max(count, offset + bytes.count)
    }

    /// Returns what is needed to restore this string from `later`. Pages that both strings share are skipped.
    package func undo(from later: PagedString) -> ReverseDelta {
        var undo = ReverseDelta(count: count)
        for (group, pages) in pageGroups.enumerated() {
            let laterPages = group < later.pageGroups.count ? later.pageGroups[group] : []
            guard !pages.sharesStorage(with: laterPages) else { continue }
            for index in pages.indices where index >= laterPages.count || !pages[index].sharesStorage(with: laterPages[index]) {
                let offset = (group * Self.pagesPerGroup + index) * Self.pageBytes
                Self.addBlocks(of: pages[index], at: offset, unlike: index < laterPages.count ? laterPages[index] : [], to: &undo)
            }
        }
        return undo
    }

    private mutating func write(_ part: ArraySlice<UInt8>, inPage number: Int, at start: Int) {
        let (group, index): (Int, Int) = number.quotientAndRemainder(dividingBy: Self.pagesPerGroup)
        if group == pageGroups.count { pageGroups.append([]) }
        if index == pageGroups[group].count { pageGroups[group].append([]) }
        var page = exchange(&pageGroups[group][index], with: [])
        let end = start + part.count
        let first = start / Self.blockBytes * Self.blockBytes
        let blocks = first..<(end + Self.blockBytes - 1) / Self.blockBytes * Self.blockBytes
        digest &-= Self.digest(of: page[blocks.clamped(to: page.indices)], at: number * Self.pageBytes + first)
        // Reserve exactly one page: automatic growth could allocate twice that.
        page.reserveCapacity(Self.pageBytes)
        page.replaceSubrange(start..<min(end, page.count), with: part)
        digest &+= Self.digest(of: page[blocks.clamped(to: page.indices)], at: number * Self.pageBytes + first)
        pageGroups[group][index] = page
    }

    private static func addBlocks(of page: Bytes, at offset: Int, unlike later: Bytes, to undo: inout ReverseDelta) {
        page.withUnsafeBytes { page in
            later.withUnsafeBytes { later in
                for start in stride(from: 0, to: page.count, by: blockBytes) where !haveSameBlock(page, later, at: start) {
                    undo.offsets.append(offset + start)
                    undo.blocks += block(of: page, at: start)
                }
            }
        }
    }

    /// Whether both buffers have the same full block at `start`. A short block never counts as the same.
    private static func haveSameBlock(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer, at start: Int) -> Bool {
        start + blockBytes <= min(one.count, other.count)
            && stride(from: start, to: start + blockBytes, by: 8).allSatisfy {
                one.loadUnaligned(fromByteOffset: $0, as: UInt64.self) == other.loadUnaligned(fromByteOffset: $0, as: UInt64.self)
            }
    }

    private static func block(of bytes: UnsafeRawBufferPointer, at start: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes[start..<min(start + blockBytes, bytes.count)])
    }
}

extension Array {
    fileprivate func sharesStorage(with other: Self) -> Bool {
        withUnsafeBufferPointer { own in other.withUnsafeBufferPointer { $0.baseAddress == own.baseAddress } }
    }
}
