import DecreeRandomness
import DecreeRows

/// Draws one of a shard's keys, each about as likely as any other, at a cost that does not grow with their number.
///
/// Row ids ascend, with gaps where keys were deleted. `draw` picks a random id, and returns its key if the id has a row. If not, it leaves
/// out the ids from there to the next row in further draws. That makes no key more likely than another, and soon passes a large gap.
struct RandomKey {
    /// If this many draws miss, few ids have a row, and gaps are everywhere. `draw` then picks one of `drawsMax` neighbouring rows.
    /// Rows after larger gaps are only slightly more likely.
    private static let drawsMax = 64

    /// Ranges of ids without a row, ascending and separate from each other.
    private var gaps: [Range<UInt64>] = []
    private var random: SplitMix64
    /// The database among whose rows it draws, or nil for all rows.
    private let database: Database?

    init(seed: UInt64, onlyIn database: Database?) {
        random = SplitMix64(seed: seed)
        self.database = database
    }

    mutating func draw(from rows: some ReadableRows) throws -> [UInt8]? {
        // SQLite's ids end at this maximum. The stored number may be larger if the disk has corrupted it.
        let end = min(rows.largestID, UInt64(Int64.max) - 1) + 1
        for _ in 0..<Self.drawsMax {
            guard let id = drawnID(below: end) else { return nil }
            let next = try rows.keys(after: id - 1, limit: 1, onlyIn: database).first
            if let next, next.id == id { return next.key }
            leaveOut(id..<min(next?.id ?? end, end))
        }
        guard let id = drawnID(below: end) else { return nil }
        let index = random.number(below: Self.drawsMax)
        let neighbours = try rows.keys(after: id - 1, limit: index + 1, onlyIn: database)
        if neighbours.count > index { return neighbours[index].key }
        // The first rows follow after the last one.
        let first = try rows.keys(after: 0, limit: index - neighbours.count + 1, onlyIn: database)
        return first.isEmpty ? nil : first[(index - neighbours.count) % first.count].key
    }

    /// Nil if every id has been left out.
    private mutating func drawnID(below end: UInt64) -> UInt64? {
        let count = end - 1 - gaps.reduce(0) { $0 + UInt64($1.count) }
        guard count > 0 else { return nil }
        var id = 1 + random.number(below: count)
        for gap in gaps where gap.lowerBound <= id { id += UInt64(gap.count) }
        return id
    }

    private mutating func leaveOut(_ gap: Range<UInt64>) {
        // Earlier finds of the same gap lie within the new range.
        gaps.removeAll { $0.upperBound == gap.upperBound }
        let index = gaps.firstIndex { $0.lowerBound > gap.lowerBound } ?? gaps.count
        gaps.insert(gap, at: index)
    }
}
