import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Spares a command across shards a round trip for each element that it looks up. The more often it has to ask for one, the more of the
/// neighbours come along.
struct ReadAhead {
    /// Most commands look up a few elements, and should not pay for others.
    private static let freeMissCount: Int = 3
    /// A command that asks for more at once goes through the collection in pages of its own.
    private static let limitMax: Int = 16
    private static let pageCounts: [Int] = [128, 1024, 4096]
    private static let bytesMax: Int = 32 << 20
    /// What an element takes in memory besides its bytes.
    private static let elementBytes: Int = 80

    /// By the run's number of the collection.
    private var known: [UInt64: KnownElements] = [:]
    private var missCounts: [UInt64: Int] = [:]
    private var byteCount: Int = 0

    /// As `Query.elements` answers. Nil if the shard has to be asked.
    func answer(in range: ElementRange, of number: UInt64, limit: Int) -> Outcome? {
        known[number]?.elements(in: range, limit: limit).map { .values($0.flatMap { [$0.subkey, $0.value] }) }
    }

    /// What to read along with such a question. `id` is the shard's number of the collection.
    mutating func pages(beside range: ElementRange, of number: UInt64, id: UInt64, limit: Int) -> [ElementPage] {
        guard limit <= Self.limitMax, byteCount < Self.bytesMax else { return [] }
        missCounts[number, default: 0] += 1
        guard let count = Self.pageCounts.prefix(max(missCounts[number, default: 0] - Self.freeMissCount, 0)).last else { return [] }
        return known[number, default: KnownElements()].gaps(around: range.isReversed ? range.upper : range.lower).map {
            ElementPage(collection: id, range: $0, countMax: count)
        }
    }

    mutating func add(_ outcomes: [Outcome], to pages: [ElementPage], of number: UInt64) {
        for (page, outcome) in zip(pages, outcomes) {
            guard let (values, isWhole) = ElementPage.parts(of: outcome), let elements = [Element](values) else { continue }
            known[number, default: KnownElements()].add(elements, of: page.range, isWhole: isWhole)
            byteCount += values.byteCount + elements.count * Self.elementBytes
        }
    }
}
