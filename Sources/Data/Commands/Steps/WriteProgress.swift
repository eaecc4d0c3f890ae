package import DecreeRows

/// How far a write has come that takes several steps (docs/internals/long-commands.md). It is stored between two steps. Each operation
/// says what the fields mean for it.
package struct WriteProgress: Hashable, Sendable {
    /// The `Work` that the present step may still do. It is not stored.
    package var workLeft: Int
    var phase: Int = 0
    var count: Int = 0
    /// The last element that `scan` has passed on.
    var cursor: Bytes?
    var numbers: [UInt64] = []
    var strings: [Bytes] = []
    var outcomes: [Outcome] = []
    /// A collection that is being built, and has no key yet.
    package internal(set) var draft: Collection?

    package init(workLeft: Int) { self.workLeft = workLeft }

    /// How many items of this cost the step takes. At least one, so that every step advances.
    func affordable(_ work: Int) -> Int { max(1, workLeft / work) }

    /// Passes on the elements of the range after the cursor, until `body` returns false. `work` is what `body` costs. Returns false if the
    /// room ran out first; otherwise the cursor is ready for another range.
    mutating func scan(
        _ range: ElementRange, of collection: Collection, in rows: some ReadableRows, work: Int = 0, expected: Int = 4,
        atLeast least: Int = 1, _ body: (Element) throws -> Bool
    ) throws -> Bool {
        var count = 0
        var isCut = false
        try rows.forEachElement(in: cursor.map(range.following) ?? range, of: collection, expected: expected) { element in
            isCut = workLeft <= 0 && count >= least
            guard !isCut else { return false }
            (count, workLeft, cursor) = (count + 1, workLeft - Work.ofReading(element) - work, element.subkey)
            return try body(element)
        }
        if !isCut { cursor = nil }
        return !isCut
    }

    /// The same as an array, for a caller that changes the rows. It ends after `limit` elements, which is at least 1.
    mutating func page(
        of range: ElementRange, _ collection: Collection, in rows: some ReadableRows, work: Int, limit: Int = .max
    ) throws -> (elements: [Element], isLast: Bool) {
        var elements: [Element] = []
        let isLast = try scan(range, of: collection, in: rows, work: work) {
            elements.append($0)
            return elements.count < limit
        }
        return (elements, isLast)
    }

    /// The first elements of the range, for their removal. The next step finds the following ones at the beginning.
    mutating func removals(
        in range: ElementRange, of collection: Collection, _ rows: some ReadableRows, limit: Int, atLeast least: Int = 1
    ) throws -> (removals: [ElementRemoval], isLast: Bool) {
        var removals: [ElementRemoval] = []
        let isLast = try scan(range, of: collection, in: rows, work: Work.write, expected: min(limit, 4), atLeast: least) {
            removals.append(ElementRemoval($0))
            return removals.count < limit
        }
        cursor = nil
        return (removals, isLast)
    }
}

/// The byte form: phase and count as varints; the optional cursor; the lists of numbers u64, of strings and of outcomes; the draft's kind u8
/// and its bytes, or 0.
extension WriteProgress: ByteForm {
    package var byteCount: Int { strings.reduce(256) { $0 + $1.count + 2 } }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(phase))
        writer.writeVarint(UInt64(count))
        writer.write(optional: cursor)
        writer.write(list: numbers) { $0.write($1) }
        writer.write(list: strings)
        writer.write(list: outcomes) { $1.write(to: &$0) }
        writer.write(draft?.kind.rawValue ?? 0)
        if let draft { writer.write(counted: draft.bytes) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        workLeft = 0
        phase = Int(clamping: try reader.readVarint())
        count = Int(clamping: try reader.readVarint())
        cursor = try reader.readOptional()
        numbers = try reader.readList { (reader) throws(CodingError) in try reader.read(UInt64.self) }
        strings = try reader.readList()
        outcomes = try reader.readList(Outcome.init(from:))
        if let kind = Collection.Kind(rawValue: try reader.read()) { draft = Collection(kind: kind, bytes: try reader.readCounted()) }
    }
}
