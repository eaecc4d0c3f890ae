package import DecreeCommands
package import DecreeRows

/// A request to prefetch elements that a coordinator may need later. The coordinator does not know their sizes, so the shard may return
/// fewer than requested.
package struct ElementPage: Hashable, Sendable {
    static let bytesMax: Int = 128 << 10
    /// The maximum number of elements per read of the table, whatever their size.
    private static let elementsPerReadMax: Int = 64

    let collection: UInt64
    package let range: ElementRange
    let countMax: Int

    package init(collection: UInt64, range: ElementRange, countMax: Int) {
        self.collection = collection
        self.range = range
        self.countMax = countMax
    }

    /// Decodes an answer into the returned elements, in the form of `Query.elements`, and whether they cover the whole range.
    package static func parts(of outcome: Outcome) -> (values: Outcome, isWhole: Bool)? {
        if case .items(let parts) = outcome, parts.count == 2 { (parts[0], parts[1] == .integer(1)) } else { nil }
    }

    func answer(from rows: some ReadableRows) throws -> Outcome {
        var found: [Bytes] = []
        var rest = range
        var byteCount = 0
        while true {
            let batch = try rows.elements(in: rest, of: collection, limit: min(1 + found.count, Self.elementsPerReadMax))
            guard let last = batch.last else { return .items([.values(found), .integer(1)]) }
            for element in batch {
                byteCount += element.subkey.count + element.value.count
                guard byteCount <= Self.bytesMax, found.count / 2 < countMax else { return .items([.values(found), .integer(0)]) }
                found += [element.subkey, element.value]
            }
            rest = rest.following(last.subkey)
        }
    }
}

/// The byte form: the collection u64; the count u16; 1 if the range is reversed, u8; the list of the range's two ends.
extension ElementPage {
    var byteCount: Int { range.lower.count + range.upper.count + 24 }

    func write(to writer: inout ByteWriter) {
        writer.write(collection)
        writer.write(UInt16(clamping: countMax))
        writer.write(UInt8(range.isReversed ? 1 : 0))
        writer.write(list: [range.lower, range.upper])
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let collection: UInt64 = try reader.read()
        let count: UInt16 = try reader.read()
        let flag: UInt8 = try reader.read()
        let ends = try reader.readList()
        guard flag < 2, ends.count == 2 else { throw .malformed("a page of elements") }
        self.init(collection: collection, range: ElementRange(from: ends[0], to: ends[1], isReversed: flag == 1), countMax: Int(count))
    }
}
