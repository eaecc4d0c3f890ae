import DecreeRandomness
import DecreeRows

/// Draws one of a shard's keys, each about as likely as any other, at a cost that does not grow with their number.
///
/// Row ids ascend, with gaps where keys were deleted. `draw` picks a random id, and returns its key if the id has a row. Otherwise it
/// excludes the ids from there to the next row from further draws. That keeps the distribution uniform, and quickly gets past a large gap.
struct RandomKeyPicker {
    /// The maximum number of random ids to try. If all miss, the ids are sparse everywhere. `draw` then picks one of this many consecutive
    /// rows, which only slightly favors rows after larger gaps.
    private static let drawsMax = 64

    /// Ranges of ids without a row, sorted and disjoint.
    private var emptyIDRanges: [Range<UInt64>] = []
    private var random: SplitMix64
    /// The database to draw from, or nil for all rows.
    private let database: Database?

    init(seed: UInt64, onlyIn database: Database?) {
        random = SplitMix64(seed: seed)
        self.database = database
    }

    mutating func draw(from rows: some ReadableRows) throws -> [UInt8]? {
        // Clamp to SQLite's maximum row id. The stored number may be larger if it was corrupted on disk.
        let end = min(rows.largestID, UInt64(Int64.max) - 1) + 1
        for _ in 0..<Self.drawsMax {
            guard let id = randomCandidateID(below: end) else { return nil }
            let next = try rows.keys(after: id - 1, limit: 1, onlyIn: database).first
            if let next, next.id == id { return next.key }
            excludeGap(id..<min(next?.id ?? end, end))
        }
        guard let id = randomCandidateID(below: end) else { return nil }
        let index = random.number(below: Self.drawsMax)
        let neighbours = try rows.keys(after: id - 1, limit: index + 1, onlyIn: database)
        if neighbours.count > index { return neighbours[index].key }
        // Wrap around to the first row.
        let first = try rows.keys(after: 0, limit: index - neighbours.count + 1, onlyIn: database)
        return first.isEmpty ? nil : first[(index - neighbours.count) % first.count].key
    }

    /// Returns a random id outside the known gaps, or nil if there is none.
    private mutating func randomCandidateID(below end: UInt64) -> UInt64? {
        let count = end - 1 - emptyIDRanges.reduce(0) { $0 + UInt64($1.count) }
        guard count > 0 else { return nil }
        var id = 1 + random.number(below: count)
        for gap in emptyIDRanges where gap.lowerBound <= id { id += UInt64(gap.count) }
        return id
    }

    private mutating func excludeGap(_ gap: Range<UInt64>) {
        // Remove the ranges that were found earlier for the same gap. The new range contains them.
        emptyIDRanges.removeAll { $0.upperBound == gap.upperBound }
        let index = emptyIDRanges.firstIndex { $0.lowerBound > gap.lowerBound } ?? emptyIDRanges.count
        emptyIDRanges.insert(gap, at: index)
    }
}
