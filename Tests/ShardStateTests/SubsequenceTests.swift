import DecreeCommands
import DecreeRandomness
import DecreeShardState
import Testing

@Suite struct SubsequenceTests {
    private func table(_ one: [UInt8], _ other: [UInt8]) throws -> ReferenceTable {
        var shard = try Shard()
        try shard.run(.write(SetStrings(pairs: [.init(key: bytes("a"), value: one), .init(key: bytes("b"), value: other)])))
        return shard.table
    }

    private func answer(_ table: ReferenceTable, _ answer: SubsequenceAnswer) throws -> Outcome {
        try table.answer(.commonSubsequence(key: bytes("a"), other: bytes("b"), answer: answer))
    }

    /// The algorithm of Redis, with a table of lengths.
    private func expected(_ one: [UInt8], _ other: [UInt8], lengthMin: Int) -> (text: [UInt8], numbers: [Int64?]) {
        var lengths = [[Int]](repeating: Array(repeating: 0, count: other.count + 1), count: one.count + 1)
        for i in one.indices {
            for j in other.indices {
                lengths[i + 1][j + 1] = one[i] == other[j] ? lengths[i][j] + 1 : max(lengths[i][j + 1], lengths[i + 1][j])
            }
        }
        var text: [UInt8] = []
        var numbers: [Int64?] = [Int64(lengths[one.count][other.count])]
        var (i, j) = (one.count, other.count)
        while i > 0, j > 0 {
            var length = 0
            while i > 0, j > 0, one[i - 1] == other[j - 1] {
                text.insert(one[i - 1], at: 0)
                (i, j, length) = (i - 1, j - 1, length + 1)
            }
            if length > 0 {
                if length >= lengthMin { numbers += [i, i + length - 1, j, j + length - 1].map { Int64($0) } }
            } else if lengths[i - 1][j] > lengths[i][j - 1] {
                i -= 1
            } else {
                j -= 1
            }
        }
        return (text, numbers)
    }

    @Test(arguments: 1...6 as ClosedRange<UInt64>) func longestCommonSubsequenceMatchesRedis(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        for _ in 0..<60 {
            let letters = UInt8.random(in: 1...8, using: &random)
            let values = (0..<2).map { _ in
                (0..<Int.random(in: 0...200, using: &random)).map { _ in UInt8.random(in: 0..<letters, using: &random) }
            }
            let table = try table(values[0], values[1])
            let lengthMin = Int.random(in: 0...4, using: &random)
            let (text, numbers) = expected(values[0], values[1], lengthMin: lengthMin)
            #expect(try answer(table, .text) == .value(text), "seed \(seed): \(values)")
            #expect(try answer(table, .length) == .integer(Int64(text.count)), "seed \(seed): \(values)")
            #expect(try answer(table, .matches(lengthMin: Int64(lengthMin))) == .integers(numbers), "seed \(seed): \(values)")
        }
    }

    @Test func lcsRefusesOversizedValues() throws {
        let long = [UInt8](repeating: 1, count: 11_585)
        #expect(try answer(table(long, long), .length) == .failed(.comparisonTooLarge))
        let shorter = Array(long.dropLast())
        #expect(try answer(table(shorter, shorter), .length) == .integer(11_584))
    }
}
