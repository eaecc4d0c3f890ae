import DecreeSQLite

/// Parses a b-tree page that may hold any bytes, and keeps the cells that can be read
/// (<https://www.sqlite.org/fileformat2.html#b_tree_pages>).
struct BTreePage {
    struct Cell {
        fileprivate let rowID: Int?
        fileprivate let columns: [RawRecord.Column]
        fileprivate let payloadByteCount: Int
        /// The byte range in this page that holds the first part of the record. Any remainder is in overflow pages.
        fileprivate let payloadRangeOnPage: Range<Int>

        fileprivate var endOffset: Int { payloadRangeOnPage.upperBound + (payloadRangeOnPage.count < payloadByteCount ? 4 : 0) }
    }

    private enum Kind: UInt8 { case indexInterior = 2, tableInterior = 5, indexLeaf = 10, tableLeaf = 13 }

    private(set) var cells: [Cell] = []
    private(set) var childPages: [Int] = []
    /// Whether the parsed cells and the free blocks fill the page's content area exactly. If so, no cell is missing from `cells`.
    private(set) var isWellFormed = false
    private let bytes: [UInt8]

    init(_ number: Int, of pages: RawPages) throws(StorageError) {
        bytes = try pages.read(number)
        let header = number == 1 && Kind(rawValue: bytes[0]) == nil ? 100 : 0
        guard let kind = Kind(rawValue: bytes[header]) else { return }
        let isInterior = kind == .indexInterior || kind == .tableInterior
        let count = min(bytes.bigEndianInteger(at: header + 3, width: 2), RawPages.pageBytes / 2)
        let contentStart = bytes.bigEndianInteger(at: header + 5, width: 2)
        var usedBytes = Int(bytes[header + 7]) + freeblockBytes(startingAt: bytes.bigEndianInteger(at: header + 1, width: 2))
        var starts: Set<Int> = []
        for index in 0..<count {
            let start = bytes.bigEndianInteger(at: header + (isInterior ? 12 : 8) + 2 * index, width: 2)
            guard start >= contentStart, !starts.contains(start) else { continue }
            var offset = start + (isInterior ? 4 : 0)
            if kind == .tableInterior {
                guard bytes.varint(at: &offset) != nil else { continue }
            } else {
                guard let cell = cell(at: offset, hasRowID: kind == .tableLeaf) else { continue }
                cells.append(cell)
                offset = cell.endOffset
            }
            if isInterior { childPages.append(bytes.bigEndianInteger(at: start, width: 4)) }
            starts.insert(start)
            usedBytes += max(offset - start, 4)
        }
        if isInterior { childPages.append(bytes.bigEndianInteger(at: header + 8, width: 4)) }
        isWellFormed = starts.count == count && contentStart + usedBytes == RawPages.pageBytes
    }

    /// Finds cells by trying to parse one at every offset, for a page that has lost its cell pointers. The cells are returned from the
    /// highest offset down, so that live ones come first: remains of deleted cells tend to lie at lower offsets.
    func cellsFoundByScanning() -> [Cell] {
        bytes.indices.reversed().filter { bytes[$0] != 0 }.flatMap { offset in [true, false].compactMap { cell(at: offset, hasRowID: $0) } }
    }

    /// Returns the cell's whole record, including its overflow pages. Returns nil if one of those is missing or begins with a blank sector.
    /// If the chain ends early in any other way, the rest of the record is zeros.
    func record(of cell: Cell, in pages: RawPages) throws(StorageError) -> RawRecord? {
        guard cell.payloadByteCount / RawPages.pageBytes <= pages.pageCountUpperBound else { return nil }
        var payload = Array(bytes[cell.payloadRangeOnPage])
        payload.reserveCapacity(cell.payloadByteCount)
        var next = bytes.bigEndianInteger(at: cell.payloadRangeOnPage.upperBound, width: 4)
        while payload.count < cell.payloadByteCount, next != 0 {
            guard pages.contains(next) else { return nil }
            let page = try pages.read(next)
            payload += page[4...].prefix(cell.payloadByteCount - payload.count)
            next = page.bigEndianInteger(at: 0, width: 4)
            if payload.count < cell.payloadByteCount, page.prefix(FileSystem.sectorBytes).allSatisfy({ $0 == 0 }) { return nil }
        }
        payload += repeatElement(0, count: cell.payloadByteCount - payload.count)
        return RawRecord(rowID: cell.rowID, columns: cell.columns, payload: payload)
    }

    private func cell(at start: Int, hasRowID: Bool) -> Cell? {
        var offset = start
        guard let byteCount = bytes.varint(at: &offset), byteCount > 0, byteCount <= RawRecord.recordBytesMax else { return nil }
        let rowID = hasRowID ? bytes.varint(at: &offset) : nil
        guard let columns = RawRecord.columns(in: bytes, at: offset, byteCount: byteCount) else { return nil }
        let local = offset..<offset + Self.payloadBytesOnPage(of: byteCount, hasRowID: hasRowID)
        let cell = Cell(rowID: rowID, columns: columns, payloadByteCount: byteCount, payloadRangeOnPage: local)
        return cell.endOffset <= bytes.count ? cell : nil
    }

    /// How many bytes of a record stay in its b-tree page instead of overflow pages, by the formula of SQLite's file format.
    private static func payloadBytesOnPage(of byteCount: Int, hasRowID: Bool) -> Int {
        let most = hasRowID ? RawPages.pageBytes - 35 : (RawPages.pageBytes - 12) * 64 / 255 - 23
        guard byteCount > most else { return byteCount }
        let least = (RawPages.pageBytes - 12) * 32 / 255 - 23
        let fitting = least + (byteCount - least) % (RawPages.pageBytes - 4)
        return fitting <= most ? fitting : least
    }

    private func freeblockBytes(startingAt first: Int) -> Int {
        var sum = 0
        var previous = 0
        var block = first
        while block > previous {
            sum += bytes.bigEndianInteger(at: block + 2, width: 2)
            previous = block
            block = bytes.bigEndianInteger(at: block, width: 2)
        }
        return sum
    }
}
