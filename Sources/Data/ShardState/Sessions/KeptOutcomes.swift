package import DecreeCommands
package import DecreeRows

/// The outcomes that a session keeps for retries. It keeps each one until the client has its answer.
///
/// Sequences ascend, and the lowest ones are forgotten first. So the outcomes stand in an array, by their distance from `base`.
package struct KeptOutcomes: Sendable {
    /// The lowest sequence that may have an outcome. The client has its answers to all sequences below it.
    package private(set) var base: UInt64
    /// The outcome of sequence `base + i` stands at `head + i`. The cells before `head` are unused.
    private var cells: [Outcome?] = []
    private var head = 0
    /// The sum of the outcomes' `byteCount`.
    package private(set) var byteCount = 0

    /// Unused cells are removed when there are more of them than this, and more than cells in use.
    private static let unusedCellsMax = 64

    package init(base: UInt64) { self.base = base }

    /// The number of cells from `base` on. The last of them always has an outcome.
    package var width: Int { cells.count - head }

    /// Nil for a sequence without an outcome.
    package subscript(_ sequence: UInt64) -> Outcome? {
        guard sequence >= base, sequence - base < UInt64(width) else { return nil }
        return cells[head + Int(sequence - base)]
    }

    /// Requires that `sequence` has no outcome yet, and is at or above `base`. The caller limits its distance from `base`.
    package mutating func keep(_ outcome: Outcome, for sequence: UInt64) {
        precondition(self[sequence] == nil, "a sequence keeps one outcome")
        let index = Int(sequence - base)
        while width <= index { cells.append(nil) }
        cells[head + index] = outcome
        byteCount += outcome.byteCount
    }

    /// Forgets all outcomes below `sequence`. `base` never moves back.
    package mutating func forget(below sequence: UInt64) {
        guard sequence > base else { return }
        let count = Int(min(sequence - base, UInt64(width)))
        for index in head..<head + count {
            if let outcome = cells[index] { byteCount -= outcome.byteCount }
            cells[index] = nil
        }
        head += count
        base = sequence
        if head == cells.count {
            cells.removeAll(keepingCapacity: true)
            head = 0
        } else if head > Self.unusedCellsMax, head > width {
            cells.removeFirst(head)
            head = 0
        }
    }
}

/// Two values are equal if they keep the same outcomes, wherever these stand in the array.
extension KeptOutcomes: Hashable {
    package static func == (left: KeptOutcomes, right: KeptOutcomes) -> Bool {
        left.base == right.base && left.cells[left.head...] == right.cells[right.head...]
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(base)
        hasher.combine(cells[head...])
    }
}

/// The byte form, as part of a session's record. It begins with the version (u8: 1) and the number of outcomes (varint). Then, for each
/// outcome in ascending order of sequence, come the number of sequences without an outcome before it (varint), and the outcome in its own
/// form.
extension KeptOutcomes {
    private static let version: UInt8 = 1

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 16 + width * 4 + byteCount / 2)
        writer.write(Self.version)
        writer.writeVarint(UInt64(cells[head...].count { $0 != nil }))
        var gap: UInt64 = 0
        for cell in cells[head...] {
            guard let outcome = cell else {
                gap += 1
                continue
            }
            writer.writeVarint(gap)
            outcome.write(to: &writer)
            gap = 0
        }
        return writer.bytes
    }

    /// `widthMax` limits `width`.
    package init(base: UInt64, bytes: [UInt8], widthMax: Int) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            var kept = KeptOutcomes(base: base)
            let version = try reader.read(UInt8.self)
            guard version == Self.version else { throw .unknownVersion(version) }
            let count = try reader.readCount()
            for _ in 0..<count {
                let gap = try reader.readVarint()
                guard gap < UInt64(widthMax), Int(gap) < widthMax - kept.width else { throw .malformed("a kept sequence") }
                let (sequence, overflows) = base.addingReportingOverflow(UInt64(kept.width) + gap)
                guard !overflows else { throw .malformed("a kept sequence") }
                kept.keep(try Outcome(from: &reader), for: sequence)
            }
            return kept
        }
    }
}
