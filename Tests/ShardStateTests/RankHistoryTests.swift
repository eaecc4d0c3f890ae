import DecreeCommands
import DecreeHashing
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

/// Replicas of all releases apply the same entries, and compare their tables by a hash. The recorded numbers come from correcting the
/// rank index after each member, as earlier releases do. They must never change.
@Suite struct RankHistoryTests {
    private static let key: Bytes = bytes("z")
    /// A member's name determines at how many levels of the rank index it is a boundary.
    private static let boundaries: [Bytes] = (0..<40_000).map { bytes("b\($0)") }.filter { Checksum.of($0).trailingZeroBitCount >= 6 }
    private static let highBoundaries: [Bytes] = boundaries.filter { Checksum.of($0).trailingZeroBitCount >= 12 }

    private static func member(_ random: inout SplitMix64) -> Bytes {
        switch Int.random(in: 0..<40, using: &random) {
        case 0: highBoundaries[Int.random(in: highBoundaries.indices, using: &random)]
        case 1...5: boundaries[Int.random(in: 0..<60, using: &random)]
        default: bytes("m\(Int.random(in: 0..<400, using: &random))")
        }
    }

    private static func score(_ random: inout SplitMix64) -> Bytes {
        let number = Int.random(in: -60...60, using: &random)
        return bytes(number == 1 ? "-0" : number == 60 ? "inf" : number == -60 ? "-inf" : "\(Double(number) / 4)")
    }

    private static func request(_ random: inout SplitMix64) -> [Bytes] {
        let count: Int = [1, 1, 2, 10, 60, 200][Int.random(in: 0..<6, using: &random)]
        func pairs(_ count: Int) -> [Bytes] { (0..<count).flatMap { _ in [score(&random), member(&random)] } }
        return switch Int.random(in: 0..<16, using: &random) {
        case 0...4: words("ZADD z") + pairs(count)
        case 5: words("ZADD z GT CH") + pairs(count)
        case 6: words("ZADD z XX") + pairs(count)
        case 7: words("ZADD z NX") + pairs(count)
        case 8: words("ZINCRBY z") + pairs(1)
        case 9, 10: words("ZREM z") + (0..<count).map { _ in member(&random) }
        case 11: words("ZPOPMIN z \(count)")
        case 12: words("ZPOPMAX z \(count)")
        case 13: words("ZREMRANGEBYRANK z \(count) \(2 * count)")
        case 14: words("ZRANGESTORE z z 1 -1")
        default: words("ZUNIONSTORE z 1 z WEIGHTS -1")
        }
    }

    /// A checksum over all elements and outcomes after each command of a random history.
    private func digest(seed: UInt64, _ perform: (AnyWrite, inout MemoryRows) throws -> Outcome) throws -> UInt64 {
        var random = SplitMix64(seed: seed)
        var rows = MemoryRows()
        var digest: UInt64 = 0
        for _ in 0..<120 {
            let write: any WriteOperation = try #require(try Command(request: Self.request(&random)).operation as? any WriteOperation)
            digest = Checksum.of(try perform(write.typeErased, &rows).bytes, seed: digest)
            let set: Collection? = try rows.collection(of: Self.key)
            let hash: UInt64 = rows.allElements.reduce(0) { $0 &+ Element.checksum($1.element.subkey, $1.element.value) }
            try #require(hash == set?.hash ?? 0)
            digest = Checksum.of(set?.bytes ?? [], seed: digest)
        }
        return digest
    }

    private static let recorded: [(seed: UInt64, elements: UInt64, work: Int)] = [
        (1, 726_151_809_071_337_894, 458_213), (2, 7_365_206_576_297_382_725, 406_724), (3, 17_377_630_302_087_058_545, 245_875),
        (4, 9_313_006_546_960_576_274, 607_386),
    ]

    @Test(arguments: recorded) func sortedSetDigestMatchesGoldenValue(seed: UInt64, elements: UInt64, _: Int) throws {
        #expect(try digest(seed: seed) { try Interpreter().perform($0, slot: 1, on: &$1) } == elements)
    }

    /// The work decides whether a transaction takes steps. A pop stages its changes once more, over the limited rows.
    @Test(arguments: recorded) func sortedSetWorkUnitsMatchGoldenValues(seed: UInt64, elements: UInt64, work: Int) throws {
        let limit = WorkLimit(.max)
        let found: UInt64 = try digest(seed: seed) { write, rows in
            var limited = StagedRows(over: rows, limit: limit)
            var above = StagedRows(over: limited)
            _ = try Interpreter().perform(write, slot: 1, on: &above)
            let outcome: Outcome = try Interpreter().perform(write, slot: 1, on: &limited)
            try limited.changes.commit(to: &rows, slot: 1)
            return outcome
        }
        #expect(found == elements)
        #expect(Int.max - limit.workLeft == work)
    }
}
