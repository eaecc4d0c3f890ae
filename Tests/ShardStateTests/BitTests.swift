import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

/// Compares the bit commands with a model that stores a value as an array of bits.
@Suite struct BitTests {
    private static let key = bytes("a")

    private func bits(of value: [UInt8]) -> [Bool] { value.flatMap { byte in (0..<8).map { byte >> (7 - $0) & 1 == 1 } } }

    private func shard(_ value: [UInt8]) throws -> Shard {
        var shard = try Shard()
        try shard.run(.write(SetString(key: Self.key, value: value)))
        return shard
    }

    /// The positions that a range names, one by one.
    private func positions(_ range: Span, count: Int) -> [Int] {
        let first = range.from < 0 ? max(Int(range.from) + count, 0) : Int(range.from)
        let end = Int(range.through ?? -1)
        let last = end < 0 ? max(end + count, 0) : end
        return (0..<count).filter { first <= $0 && $0 <= last }
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>) func bitCountBitPosAndGetRangeMatchTheModel(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        for _ in 0..<300 {
            let isPlain = Bool.random(using: &random)
            let plain: UInt8 = Bool.random(using: &random) ? 0 : 0xFF
            let value = (0..<Int.random(in: 0...30, using: &random)).map { _ in
                isPlain && Int.random(in: 0..<9, using: &random) > 0 ? plain : UInt8.random(in: 0...255, using: &random)
            }
            let unit: Span.Unit = Bool.random(using: &random) ? .bits : .bytes
            let reach = Int64(value.count * (unit == .bits ? 8 : 1) + 3)
            let range = Span(
                from: Int64.random(in: -reach...reach, using: &random), through: Int64.random(in: -reach...reach, using: &random),
                unit: unit)
            // Only `BITPOS` searches a reversed range whose ends both lie before the value.
            let isReversed = range.from < 0 && (range.through ?? 0) < 0 && range.from > range.through ?? 0
            let table = try shard(value).table
            let bits = bits(of: value)
            let found = positions(range, count: unit == .bits ? bits.count : value.count)
            let places = unit == .bits ? found : found.flatMap { Array($0 * 8..<$0 * 8 + 8) }
            let what = "seed \(seed): \(range) of \(value)"
            let ones = isReversed ? 0 : places.count { bits[$0] }
            #expect(try table.answer(.countBits(key: Self.key, range)) == .integer(Int64(ones)), "\(what)")
            for isOne in [true, false] {
                let first = places.first { bits[$0] == isOne } ?? -1
                #expect(try table.answer(.findBit(key: Self.key, isOne: isOne, range)) == .integer(Int64(first)), "\(what)")
            }
            guard unit == .bytes else { continue }
            let part = isReversed ? [] : found.map { value[$0] }
            #expect(try table.answer(.range(key: Self.key, range)) == .value(part), "\(what)")
        }
    }

    @Test func bitPosSeesTrailingZerosOnlyWithoutAnEndIndex() throws {
        let table = try shard([0xFF, 0xFF]).table
        #expect(try table.answer(.findBit(key: Self.key, isOne: false, .whole)) == .integer(16))
        #expect(try table.answer(.findBit(key: Self.key, isOne: false, Span(from: 0, through: -1))) == .integer(-1))
        #expect(try table.answer(.findBit(key: Self.key, isOne: false, Span(from: 2, through: nil))) == .integer(-1))
        #expect(try table.answer(.findBit(key: bytes("b"), isOne: false, .whole)) == .integer(0))
        #expect(try table.answer(.findBit(key: bytes("b"), isOne: true, .whole)) == .integer(-1))
    }

    /// The field's number, in 128 bits, so that no sum overflows.
    private func number(_ field: Field, in bits: [Bool]) -> Int128 {
        var number: Int128 = 0
        for place in Int(field.offset)..<Int(field.offset) + Int(field.width) {
            number = number * 2 + (place < bits.count && bits[place] ? 1 : 0)
        }
        return field.isSigned && number >> (Int128(field.width) - 1) == 1 ? number - 1 << Int128(field.width) : number
    }

    private func apply(_ operation: FieldOperation, to bits: inout [Bool]) -> Int64? {
        let field = operation.field
        let previous = number(field, in: bits)
        let width = Int128(field.width)
        let range: ClosedRange<Int128> = field.isSigned ? -(1 << (width - 1))...(1 << (width - 1)) - 1 : 0...(1 << width) - 1
        var wanted: Int128
        let overflow: FieldOperation.Overflow
        switch operation.action {
        case .get: return Int64(previous)
        case .set(let number, let rule):
            wanted = field.isSigned ? Int128(number) : Int128(UInt64(bitPattern: number))
            overflow = rule
        case .add(let amount, let rule):
            wanted = previous + Int128(amount)
            overflow = rule
        }
        if !range.contains(wanted) {
            switch overflow {
            case .wrap: break
            case .saturate: wanted = min(max(wanted, range.lowerBound), range.upperBound)
            case .fail: return nil
            }
        }
        for place in 0..<Int(field.width) { bits[Int(field.offset) + place] = wanted >> Int128(Int(field.width) - 1 - place) & 1 == 1 }
        if case .set = operation.action { return Int64(previous) }
        return Int64(number(field, in: bits))
    }

    @Test(arguments: 1...8 as ClosedRange<UInt64>) func bitfieldOfAnyWidthMatchesTheModel(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        for _ in 0..<200 {
            let value = (0..<Int.random(in: 0...20, using: &random)).map { _ in UInt8.random(in: 0...255, using: &random) }
            let operations = (0..<Int.random(in: 1...5, using: &random)).map { _ in random.bitFieldOperation() }
            var shard = try shard(value)
            var bits = bits(of: value)
            let byteCount = operations.filter(\.writes).map { (Int($0.field.offset) + Int($0.field.width) + 7) / 8 }.max() ?? 0
            while bits.count < byteCount * 8 { bits.append(false) }
            let expected = operations.map { apply($0, to: &bits) }
            let what = "seed \(seed): \(operations) on \(value)"
            #expect(try shard.run(.changeBits(key: Self.key, operations: operations)) == .integers(expected), "\(what)")
            #expect(self.bits(of: try #require(try shard.table.rows.value(of: Self.key))) == bits, "\(what)")
            let fields = operations.map(\.field)
            #expect(
                try shard.table.answer(.readBits(key: Self.key, fields: fields)) == .integers(fields.map { Int64(number($0, in: bits)) }))
        }
    }

    @Test func bitfieldAndSetrangeBeyondValueSizeLimitAreRefused() throws {
        var shard = try Shard(machine: StateMachine(valueBytesMax: 4))
        let operations = [FieldOperation(field(31, 2), .set(1, .wrap))]
        #expect(try shard.run(.changeBits(key: Self.key, operations: operations)) == .failed(.valueTooLarge))
        #expect(try shard.run(.setRange(key: Self.key, offset: 2, value: [1, 2, 3])) == .failed(.valueTooLarge))
        #expect(try shard.run(.setRange(key: Self.key, offset: 2, value: [1, 2])) == .integer(4))
        #expect(try shard.table.rows.value(of: Self.key) == [0, 0, 1, 2])
    }

    @Test func bitOpPadsShorterValuesWithZeros() throws {
        let cases: [(Bitwise, [[UInt8]], [UInt8])] = [
            (.and, [[0xF0, 0xFF], [0x3C]], [0x30, 0]), (.and, [[0x3C], [0xF0, 0xFF]], [0x30, 0]), (.or, [[0x01], [0x10, 2]], [0x11, 2]),
            (.xor, [[0xFF, 1], [0x0F], [0x01]], [0xF1, 1]), (.not, [[0x0F, 0]], [0xF0, 0xFF]), (.or, [[5]], [5]), (.and, [[5], []], [0]),
        ]
        for (operation, values, expected) in cases {
            var shard = try Shard()
            let names = values.indices.map { bytes("source\($0)") }
            // An empty value and no value are the same here.
            for (name, value) in zip(names, values) where !value.isEmpty {
                try shard.run(.write(SetString(key: name, value: value)))
            }
            let outcome = try shard.run(.combineBits(operation, destination: bytes("d"), sources: names))
            #expect(outcome == .integer(Int64(expected.count)), "\(operation) \(values)")
            #expect(try shard.table.rows.value(of: bytes("d")) == expected, "\(operation) \(values)")
        }
    }

    @Test func bitOpOfAbsentKeysDeletesTheDestination() throws {
        var shard = try shard([1])
        #expect(try shard.run(.combineBits(.or, destination: Self.key, sources: [bytes("b")])) == .integer(0))
        #expect(shard.table.rows.count == 0)
    }
}
