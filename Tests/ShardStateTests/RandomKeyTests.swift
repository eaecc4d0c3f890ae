import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

@Suite struct RandomKeyTests {
    /// Which keys remain of 3,000 that were created one after the other.
    private static let shapes: [(name: String, standing: @Sendable (Int) -> Bool)] = [
        ("the oldest and the newest", { $0 <= 30 || $0 > 2970 }),
        ("the newest, as in a queue", { $0 > 2970 }),
        ("the oldest", { $0 <= 30 }),
        ("an old one, and then the newest", { $0 == 1 || $0 > 2970 }),
        ("groups far apart", { $0 % 1000 < 10 }),
        ("one here and there", { $0 % 97 == 0 }),
    ]

    private func rows(where isStanding: (Int) -> Bool) -> MemoryRows {
        var rows = MemoryRows()
        for number in 1...3000 {
            rows.put(bytes("key\(number)"), [], expiry: .never, slot: 1)
            if !isStanding(number) { _ = rows.remove(bytes("key\(number)")) }
        }
        // The newest row is always deleted, so the largest id belongs to no key.
        rows.put(bytes("last"), [], expiry: .never, slot: 1)
        _ = rows.remove(bytes("last"))
        return rows
    }

    @Test func randomKeyIsNearlyUniformAfterAnyDeletions() throws {
        var generator = SplitMix64(seed: 7)
        for shape in Self.shapes {
            let rows = rows(where: shape.standing)
            var counts: [[UInt8]: Int] = [:]
            for _ in 0..<100 * rows.rows.count {
                let outcome = try StateMachine().answer(.randomKey(seed: generator.next()), from: rows)
                guard case .value(let key?) = outcome else {
                    Issue.record("\(shape.name): there are keys")
                    return
                }
                counts[key, default: 0] += 1
            }
            #expect(counts.count == rows.rows.count, "\(shape.name)")
            #expect(counts.values.allSatisfy { (50...160).contains($0) }, "\(shape.name): \(counts.values.sorted())")
        }
    }

    @Test func randomKeyOfAnEmptyTableIsNil() throws {
        for rows in [MemoryRows(), rows { _ in false }] {
            for seed: UInt64 in 0..<20 { #expect(try StateMachine().answer(.randomKey(seed: seed), from: rows) == .value(nil)) }
        }
    }

    @Test func randomKeyListsABoundedNumberOfRows() throws {
        for shape in Self.shapes {
            let counting = CountingRows(rows(where: shape.standing))
            for seed: UInt64 in 0..<50 {
                counting.listedKeyCount = 0
                _ = try StateMachine().answer(.randomKey(seed: seed), from: counting)
                #expect(counting.listedKeyCount <= 200, "\(shape.name)")
            }
        }
    }
}
