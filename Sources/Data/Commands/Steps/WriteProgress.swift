package import DecreeRows

/// The progress of a write that takes several steps (docs/internals/long-commands.md). It is stored between steps. Each operation defines
/// what the fields mean for it.
package struct WriteProgress: Hashable, Sendable {
    /// The `Work` that the current step may still do. It is not stored.
    package var workLeft: Int
    var phase: Int = 0
    var count: Int = 0
    /// The subkey of the last element that `scan` visited.
    var cursor: Bytes?
    var numbers: [UInt64] = []
    var strings: [Bytes] = []
    var outcomes: [Outcome] = []
    /// A collection that is being built, and has no key yet.
    package internal(set) var draft: Collection?

    package init(workLeft: Int) { self.workLeft = workLeft }

    /// Returns how many items fit in this step, if each costs `work`. It is at least 1, so that every step makes progress.
    func affordableCount(_ work: Int) -> Int { max(1, workLeft / work) }

    /// Calls `body` for each element of the range after the cursor, until it returns false. `work` is the cost of one call. Returns false
    /// if the step's work ran out first; otherwise it resets the cursor for another range.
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

    /// Like `scan`, but returns an array, for a caller that changes the rows. It stops after `limit` elements; `limit` must be at least 1.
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

    /// Returns the first elements of the range, for the caller to remove. It keeps no cursor: the next step starts at the front again.
    mutating func nextRemovals(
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

/// The encoding: phase and count as varints; the optional cursor; the lists of numbers u64, of strings and of outcomes; the draft's kind u8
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
