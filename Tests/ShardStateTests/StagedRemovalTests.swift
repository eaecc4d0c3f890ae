import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct StagedRemovalTests {
    @Test func removingTheFrontOfASortedSetReadsEachMemberAFewTimes() throws {
        let machine = Interpreter()
        let members = (0..<1_000).map { Array("\($0)".utf8) }
        var rows = MemoryRows()
        let add = try Command(request: words("ZADD ranking") + members.flatMap { [$0, $0] }).operation
        _ = try machine.perform(try #require(add as? any WriteOperation).typeErased, slot: 1, on: &rows)
        let counting = CountingRows(rows)
        var staged = StagedRows(over: counting)
        let removal = try #require(try Command(request: words("ZREM ranking") + members.prefix(900)).operation as? any WriteOperation)
        #expect(try machine.perform(removal.typeErased, slot: 2, on: &staged) == .integer(900))
        #expect(counting.readCount < 20 * 900)
    }

    @discardableResult private func run(_ line: String, _ rest: [Bytes] = [], on rows: inout some Rows) throws -> Outcome {
        let write = try #require(try Command(request: words(line) + rest).operation as? any WriteOperation)
        return try Interpreter().perform(write.typeErased, slot: 1, on: &rows)
    }

    private func queue(of count: Int) throws -> MemoryRows {
        var rows = MemoryRows()
        try run("ZADD z", (0..<count).flatMap { [Bytes("\($0)".utf8), Bytes("m\($0)".utf8)] }, on: &rows)
        return rows
    }

    @Test(arguments: ["ZPOPMIN z", "ZPOPMAX z", "ZREMRANGEBYRANK z 0 0"])
    func readCostOfPopsDoesNotGrowWithEarlierPops(_ pop: String) throws {
        let counting = CountingRows(try queue(of: 1_200))
        var staged = StagedRows(over: counting)
        for _ in 0..<400 { try run(pop, on: &staged) }
        let earlier = exchange(&counting.readCount, with: 0)
        for _ in 0..<400 { try run(pop, on: &staged) }
        #expect(counting.readCount < earlier * 3 / 2)
    }

    @Test func readdedMembersCanBePoppedAgain() throws {
        var plain = try queue(of: 300)
        var staged = StagedRows(over: plain)
        for round in 0..<100 {
            // Pops from a copy must not affect the original.
            var copy = staged
            for line in ["ZPOPMIN z", "ZPOPMIN z", "ZPOPMAX z", "ZPOPMAX z"] { try run(line, on: &copy) }
            for line in ["ZPOPMIN z", "ZPOPMAX z", "ZADD z \(round * 37 % 300) m\(round * 37 % 300)"] {
                try #require(try run(line, on: &staged) == run(line, on: &plain), "\(line) in round \(round)")
            }
        }
    }

    /// The work decides where a step ends, so replicas of all releases have to count the same.
    @Test func skippingRemovedMembersCostsTheSameWorkInEveryRelease() throws {
        let limit = WorkLimit(.max)
        var staged = StagedRows(over: StagedRows(over: try queue(of: 200), limit: limit))
        for _ in 0..<100 { try run("ZPOPMIN z", on: &staged) }
        let room = limit.workLeft
        try run("ZPOPMIN z", on: &staged)
        #expect(room - limit.workLeft == 314)
    }

    /// Replicas of release 0.2.0 remove each member by itself, and have to get the same hash.
    @Test func removingARangeLeavesTheSameElementsAsRemovingEachMember() throws {
        let names = (0..<6_000).map { Bytes("m\($0)".utf8) }
        var full = MemoryRows()
        try run("ZADD z", names.indices.flatMap { [Bytes(($0 == 3000 ? "-0" : "\(Double($0 - 3000) / 4)").utf8), names[$0]] }, on: &full)
        let header = try #require(try full.collection(of: Bytes("z".utf8)))
        let boundary = try #require(full.elements(in: ElementRange(under: [3, 1]), of: header.id, limit: 3).last)
        let rank = try #require(names.firstIndex(of: Bytes(boundary.subkey.dropFirst(10))))
        for ranks in [0...0, 0...rank, rank...rank, rank...5_998, 2_990...3_010, 5_000...5_999] {
            var (atOnce, oneByOne) = (StagedRows(over: full), StagedRows(over: full))
            #expect(try run("ZREMRANGEBYRANK z \(ranks.lowerBound) \(ranks.upperBound)", on: &atOnce) == .integer(Int64(ranks.count)))
            try run("ZREM z", Array(names[ranks]), on: &oneByOne)
            let set = try #require(try atOnce.collection(of: Bytes("z".utf8)))
            let all = ElementRange(from: [], to: [255])
            #expect(try set == oneByOne.collection(of: Bytes("z".utf8)) && set.details != [0])
            #expect(try atOnce.elements(in: all, of: set.id, limit: 20_000) == oneByOne.elements(in: all, of: set.id, limit: 20_000))
        }
    }

    @Test func trimmingLargeElementsReadsFewAtATime() throws {
        var rows = MemoryRows()
        let element = Bytes(repeating: 1, count: 100_000)
        for _ in 0..<250 { try run("RPUSH list", [element], on: &rows) }
        let counting = CountingRows(rows)
        var staged = StagedRows(over: counting)
        try run("LTRIM list -1 -1", on: &staged)
        #expect(counting.readCount >= 249 && counting.pageBytesMax <= 4 << 20)
    }
}
