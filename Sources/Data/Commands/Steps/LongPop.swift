import DecreeRows

/// A pop of many elements first reads all of them, and only then removes any. So it changes nothing if its answer is too large.
///
/// `strings` are the answer's values. While it reads, `count` is their size. In the phase `removing` it counts the removed elements.
extension WriteProgress {
    private static let removing: Int = 9

    var isRemoving: Bool { phase == Self.removing }

    /// Whether a pop takes the usual way.
    mutating func isShortPop(_ wanted: Int64, from collection: Collection, work: Int) -> Bool {
        let count = Int(clamping: min(wanted, Int64(clamping: collection.count)))
        guard strings.isEmpty, count <= affordable(work) else { return false }
        workLeft -= max(count, 0) * work
        return true
    }

    /// Adds elements to the answer until it has `valueCount` values, or is too large. Returns false if the room ran out first.
    mutating func readPopped(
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

    /// Ends the reading. Returns false if the answer is too large.
    mutating func beginRemoving(in context: OperationContext) -> Bool {
        // The outcome takes 8 bytes less for each value than `count` says, and 48 more in all.
        guard count <= Outcome.bytesMax, count - 8 * strings.count + 48 <= context.answerBytesMax else { return false }
        phase = Self.removing
        count = 0
        return true
    }
}
