package import DecreeCommands
package import DecreeRows

/// The outcomes that a session keeps for retries. It keeps each one until the client has its answer.
///
/// Sequences ascend, and the lowest ones are dropped first. So the outcomes are stored in an array, indexed by their distance from `base`.
/// The few commands that thousands of later ones have overtaken are listed separately, so that they don't hold `base` back.
package struct SessionOutcomeCache: Sendable {
    private struct OvertakenCommand: Hashable {
        let sequence: UInt64
        var outcome: Outcome?
    }

    /// The client has its answers to all sequence numbers below this one, except for those in `overtakenCommands`.
    package private(set) var base: UInt64
    /// The commands below `base` that still await their answers, in ascending order. Many later commands have overtaken them.
    private var overtakenCommands: [OvertakenCommand] = []
    /// The outcome of sequence `base + i` is at index `firstUsedCellIndex + i`. The cells before `firstUsedCellIndex` are unused.
    private var cells: [Outcome?] = []
    private var firstUsedCellIndex = 0
    package private(set) var byteCount = 0

    /// Unused cells are removed when there are more of them than this, and more than cells in use.
    private static let unusedCellsMax = 64

    package init(base: UInt64) { self.base = base }

    /// The number of cells in use, starting at `base`. The last of them always has an outcome.
    package var usedCellCount: Int { cells.count - firstUsedCellIndex }

    /// The stored outcome of the command with this sequence number, if there is one.
    package subscript(_ sequence: UInt64) -> Outcome? {
        guard sequence >= base else { return indexOfOvertaken(sequence).flatMap { overtakenCommands[$0].outcome } }
        return sequence - base < UInt64(usedCellCount) ? cells[firstUsedCellIndex + Int(sequence - base)] : nil
    }

    /// The lowest sequence that the client may still wait for.
    var lowestUnanswered: UInt64 { overtakenCommands.first?.sequence ?? base }

    /// Whether the client has its answer to this sequence, or has given up on it.
    func hasForgotten(_ sequence: UInt64) -> Bool { sequence < base && indexOfOvertaken(sequence) == nil }

    /// Whether a command with this sequence has yet to be applied.
    package func isUnapplied(_ sequence: UInt64) -> Bool { !hasForgotten(sequence) && self[sequence] == nil }

    private func indexOfOvertaken(_ sequence: UInt64) -> Int? {
        guard !overtakenCommands.isEmpty else { return nil }
        let index = overtakenCommands.partitioningIndex { $0.sequence >= sequence }
        return index < overtakenCommands.count && overtakenCommands[index].sequence == sequence ? index : nil
    }

    /// Stores an outcome. `isUnapplied(sequence)` must be true, and the caller must limit how far `sequence` is ahead of `base`.
    package mutating func keep(_ outcome: Outcome, for sequence: UInt64) {
        precondition(self[sequence] == nil, "a sequence keeps one outcome")
        byteCount += outcome.byteCount
        if sequence < base, let index = indexOfOvertaken(sequence) { return overtakenCommands[index].outcome = outcome }
        let index = Int(sequence - base)
        while usedCellCount <= index { cells.append(nil) }
        cells[firstUsedCellIndex + index] = outcome
    }

    /// Drops all outcomes below `sequence`, except those of `unanswered`, which must be sorted. A dropped sequence never comes back.
    mutating func forget(below sequence: UInt64, except unanswered: [UInt64]) {
        var staying: [OvertakenCommand] = unanswered.filter { $0 < sequence && !hasForgotten($0) }.map {
            OvertakenCommand(sequence: $0, outcome: self[$0])
        }
        forget(below: sequence)
        for case let outcome? in staying.map(\.outcome) { byteCount += outcome.byteCount }
        staying += overtakenCommands
        overtakenCommands = staying
    }

    /// Forgets all outcomes below `sequence`. `base` never moves back.
    package mutating func forget(below sequence: UInt64) {
        if !overtakenCommands.isEmpty, overtakenCommands[0].sequence < sequence {
            let count = overtakenCommands.partitioningIndex { $0.sequence >= sequence }
            for case let outcome? in overtakenCommands[..<count].map(\.outcome) { byteCount -= outcome.byteCount }
            overtakenCommands.removeFirst(count)
        }
        guard sequence > base else { return }
        let count = Int(min(sequence - base, UInt64(usedCellCount)))
        for index in firstUsedCellIndex..<firstUsedCellIndex + count {
            if let outcome = cells[index] { byteCount -= outcome.byteCount }
            cells[index] = nil
        }
        firstUsedCellIndex += count
        base = sequence
        if firstUsedCellIndex == cells.count {
            cells.removeAll(keepingCapacity: true)
            firstUsedCellIndex = 0
        } else if firstUsedCellIndex > Self.unusedCellsMax, firstUsedCellIndex > usedCellCount {
            cells.removeFirst(firstUsedCellIndex)
            firstUsedCellIndex = 0
        }
    }
}

/// Two values are equal if they keep the same outcomes, whatever their `firstUsedCellIndex`.
extension SessionOutcomeCache: Hashable {
    package static func == (left: SessionOutcomeCache, right: SessionOutcomeCache) -> Bool {
        left.base == right.base && left.overtakenCommands == right.overtakenCommands
            && left.cells[left.firstUsedCellIndex...] == right.cells[right.firstUsedCellIndex...]
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(base)
        hasher.combine(cells[firstUsedCellIndex...])
    }
}

/// The byte form, as part of a session's record. It begins with the version (u8: 1) and the number of outcomes (varint). Then, for each
/// outcome in ascending order of sequence, come the number of sequences without an outcome before it (varint), and the outcome in its own
/// form.
///
/// Version 2 needs feature level 7, and is only for a session with overtaken commands. Their list follows the version: for each the
/// sequence (u64) and its optional outcome.
extension SessionOutcomeCache {
    private static let version: UInt8 = 1
    private static let versionWithOvertaken: UInt8 = 2

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 16 + usedCellCount * 4 + byteCount / 2)
        writer.write(overtakenCommands.isEmpty ? Self.version : Self.versionWithOvertaken)
        if !overtakenCommands.isEmpty {
            writer.write(list: overtakenCommands) { writer, command in
                writer.write(command.sequence)
                writer.write(optional: command.outcome?.bytes)
            }
        }
        writer.writeVarint(UInt64(cells[firstUsedCellIndex...].count { $0 != nil }))
        var gap: UInt64 = 0
        for cell in cells[firstUsedCellIndex...] {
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

    /// Decodes the outcomes. Throws if `usedCellCount` would exceed `usedCellsMax`.
    package init(base: UInt64, bytes: [UInt8], usedCellsMax: Int) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            var kept = SessionOutcomeCache(base: base)
            let version = try reader.read(UInt8.self)
            guard version == Self.version || version == Self.versionWithOvertaken else { throw .unknownVersion(version) }
            for _ in 0..<(version == Self.version ? 0 : try reader.readCount()) {
                let sequence = try reader.read(UInt64.self)
                guard sequence < base, sequence > kept.overtakenCommands.last?.sequence ?? 0 else { throw .malformed("a kept sequence") }
                kept.overtakenCommands.append(OvertakenCommand(sequence: sequence))
                if let bytes = try reader.readOptional() { kept.keep(try Outcome(bytes: bytes), for: sequence) }
            }
            let count = try reader.readCount()
            for _ in 0..<count {
                let gap = try reader.readVarint()
                guard gap < UInt64(usedCellsMax), Int(gap) < usedCellsMax - kept.usedCellCount else { throw .malformed("a kept sequence") }
                let (sequence, overflows) = base.addingReportingOverflow(UInt64(kept.usedCellCount) + gap)
                guard !overflows else { throw .malformed("a kept sequence") }
                kept.keep(try Outcome(from: &reader), for: sequence)
            }
            return kept
        }
    }
}
