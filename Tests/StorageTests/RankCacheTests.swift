import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRandomness
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// A table caches the boundaries that writes to a sorted set search. The reference table has no cache.
@Suite struct RankCacheTests {
    /// The smallest cache holds nothing, and the next one evicts all the time.
    @Test(arguments: [0, 12_000, 8 << 20]) func rankCacheOfAnySizeMatchesTheReferenceTable(cachedBytesMax: Int) throws {
        var random = SplitMix64(seed: UInt64(cachedBytesMax))
        var reference = ReferenceTable()
        var replicas = Replicas()
        replicas.limits.rowCacheBytesMax = cachedBytesMax
        replicas.limits.entriesPerBatchMax = 10
        let recorder = Recorder()
        let replica: OpenReplica = try replicas.open(recorder)
        defer { replica.close() }
        for slot in 1...UInt64(200) {
            let count: Int = slot == 2 ? 3000 : [1, 3, 40][random.number(below: 3)]
            let members: [String] = (0..<count).map { _ in "m\(random.number(below: 5000))" }
            let pairs: String = members.map { "\(random.number(below: 1000)) \($0)" }.joined(separator: " ")
            let removals: [String] = ["ZREM z \(members.joined(separator: " "))", "ZPOPMIN z \(count)", "ZPOPMAX z \(count)"]
            let line: String = slot > 2 && random.number(below: 3) == 0 ? removals[random.number(below: 3)] : "ZADD z \(pairs)"
            let slotted: SlottedEntry = slot == 1 ? opening : entry(slot, .request(line), answeredBelow: slot)
            guard case .command(let command) = slotted.entry.content else { throw CodingError.truncated }
            _ = try reference.apply(bytes: command, slot: slot, stamp: slotted.entry.stamp.rawValue)
            replica.table.apply([slotted])
            // The row has the sum of its elements' checksums.
            let row: Query = .rows(keys: [bytes("z")])
            replica.table.read([row])
            let expected: Outcome = try reference.answer(row)
            try #require(recorder.lastAnswer == expected, "slot \(slot)")
        }
    }
}
