import DecreeCommands
import DecreeHashing
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

@Suite("A long string changes in pages")
struct LongStringTests {
    private func paged(_ value: StringValue) -> PagedString? { if case .paged(let string) = value { string } else { nil } }

    /// The second length is near the end of a group of pages.
    @Test(arguments: [StringValue.pagedBytesMin, (256 << 10) - 3]) func pagedStringMatchesAnArrayModel(length: Int) throws {
        var random = SplitMix64(seed: UInt64(length))
        var model = (0..<length).map { UInt8(truncatingIfNeeded: $0 % 251) }
        var value = StringValue.flat(model)
        value.write([], at: 0)
        let first = (string: try #require(paged(value)), bytes: model)
        for round in 0..<24 {
            let before = (string: try #require(paged(value)), bytes: model)
            let offset = [model.count, 4095, Int.random(in: 0..<model.count, using: &random), model.count + 300][round % 4]
            let part = Bytes(repeating: UInt8(round + 1), count: [1, 2, 129, 5000, 0][round % 5])
            value.write(part, at: offset)
            model.grow(to: offset + part.count)
            model.replaceSubrange(offset..<offset + part.count, with: part)
            let string = try #require(paged(value))
            #expect(value.bytes == model && value.bytes(in: 4090..<8200) == Bytes(model[4090..<8200]))
            #expect(value.digest == StringValue.flat(model).digest)
            #expect(string.checksum(seed: 7) == Checksum.of(model, seed: 7))
            let undo = before.string.undo(from: string)
            var undone = model
            undo.apply(to: &undone)
            #expect(undone == before.bytes && undo.byteCount < 2 * part.count + 500)
        }
        var restored = first.bytes
        try #require(paged(value)).undo(from: first.string).apply(to: &restored)
        #expect(restored == model, "the later string may be the shorter one")
        #expect(StringValue.paged(first.string).bytes == first.bytes, "a copy keeps its bytes")
    }

    @Test func copyOnWriteCopiesOnlyTheChangedPage() {
        var value = StringValue.empty
        value.write([1], at: 400_000)
        var changed = value
        changed.write([1], at: 70_000)
        let copied = stride(from: 0, to: value.count, by: 4096).count { offset in
            value.chunk(at: offset).bytes.withUnsafeBytes { old in
                changed.chunk(at: offset).bytes.withUnsafeBytes { $0.baseAddress != old.baseAddress }
            }
        }
        #expect(copied == 1)
    }

    @Test func longStringDigestMatchesTheLogFormat() {
        #expect(StringValue.flat((0..<5000).map { UInt8($0 % 251) }).digest == 0x140B_0513_E3A0_5AAE)
    }

    @Test(arguments: [3, 4] as [UInt16]) func scriptPreconditionDetectsAMovedBitInALongString(level: UInt16) throws {
        var shard = try Shard()
        try shard.run(.request("SETBIT k 200000 1"))
        var found = StringValue.empty
        found.write([0x80], at: 25_000)
        let row = ExpectedRow(key: bytes("k"), content: .string(found), expiresAt: nil, atLevel: level)
        let effects = Mutation.transaction(Transaction(conditions: [], expected: [row], commands: [], reply: [1]))
        #expect(try shard.run(effects) == .value([1]))
        // The bit moves by one block.
        try shard.run(.request("BITFIELD k SET u1 200000 0 SET u1 \(200_000 - 1024) 1"))
        #expect(try shard.run(effects) == .transaction(nil))
    }

    @Test(arguments: ["SETBIT k 5 1", "APPEND k x", "SETRANGE k 9 x", "EXPIRE k 9"], [false, true])
    func smallEditIsChargedForWholeStringOnlyAtOldFeatureLevels(line: String, isEarlier: Bool) throws {
        var base = MemoryRows()
        try base.put(bytes("k"), Bytes(repeating: 0, count: 100 * Work.bytesPerUnit), slot: 1)
        let limit = WorkLimit(1000, chargesWholeStrings: isEarlier)
        var rows = StagedRows(over: base, limit: limit)
        _ = try Interpreter().perform(try #require(Command.mutation(.request(line)).write), slot: 2, on: &rows)
        #expect(1000 - limit.workLeft == (isEarlier ? 214 : 18) + (line.hasPrefix("EXPIRE") ? Work.lookUp : 0))
    }
}
