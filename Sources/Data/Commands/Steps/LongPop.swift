import DecreeRows

/// Helpers for a pop that runs in steps. The pop reads all its elements before it removes any, so an oversized answer changes nothing.
///
/// `strings` holds the answer's values. `count` is their size while reading, and the number of removed elements in phase `removalPhase`.
extension WriteProgress {
    private static let removalPhase: Int = 9

    var isRemoving: Bool { phase == Self.removalPhase }

    /// Returns whether the whole pop fits in this step, and if so, charges its work.
    mutating func tryChargingWholePop(_ wanted: Int64, from collection: Collection, work: Int) -> Bool {
        let count = Int(clamping: min(wanted, Int64(clamping: collection.count)))
        guard strings.isEmpty, count <= affordableCount(work) else { return false }
        workLeft -= max(count, 0) * work
        return true
    }

    /// Adds elements to the answer until it has `valueCount` values, or is too large. Returns false if the step's work ran out first.
    mutating func readPopAnswer(
        _ range: ElementRange, of collection: Collection, in rows: some ReadableRows, valueCount: Int, _ values: (Element) -> [Bytes]
    ) throws -> Bool {
        guard strings.count < valueCount, count <= Outcome.bytesMax else { return true }
        var all = exchange(&strings, with: [])
        var byteCount = count
        defer {
            strings = all
            count = byteCount
        }
        return try scan(range, of: collection, in: rows, work: 1) { element in
            for value in values(element) {
                all.append(value)
                byteCount += BoundedAnswer.byteCount(of: value.count)
            }
            return all.count < valueCount && byteCount <= Outcome.bytesMax
        }
    }

    /// Switches from reading to removing. Returns false if the answer is too large.
    mutating func beginRemoving(in context: OperationContext) -> Bool {
        // Convert `count` to the size that `Outcome.byteCount` would give: 8 bytes less per value, plus 48 bytes.
        guard count <= Outcome.bytesMax, count - 8 * strings.count + 48 <= context.answerBytesMax else { return false }
        phase = Self.removalPhase
        count = 0
        return true
    }
}
