import Commands
import Rows
import ShardState
import Testing

@Suite struct StagedRemovalTests {
    /// Counts the elements that are read from it.
    private final class CountingRows: ReadableRows {
        let base: MemoryRows
        var readCount = 0

        init(_ base: MemoryRows) { self.base = base }

        var time: UInt64 { base.time }
        var count: UInt64 { base.count }
        var others: OtherDatabases { base.others }
        var largestID: UInt64 { base.largestID }
        var nextCollection: UInt64 { base.nextCollection }
        func value(of key: [UInt8]) throws -> [UInt8]? { try base.value(of: key) }
        func length(of key: [UInt8]) throws -> Int? { try base.length(of: key) }
        func state(of key: [UInt8]) -> KeyState? { base.state(of: key) }
        func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: [UInt8])] { base.keys(after: id, limit: limit) }
        func collection(of key: [UInt8]) throws -> Collection? { try base.collection(of: key) }
        func element(at place: [UInt8], of collection: UInt64) -> [UInt8]? { base.element(at: place, of: collection) }

        func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element] {
            let found = base.elements(in: range, of: collection, limit: limit)
            readCount += found.count
            return found
        }
    }

    @Test func removingTheFrontOfASortedSetReadsEachMemberAFewTimes() throws {
        let machine = StateMachine()
        let members = (0..<1_000).map { Array("\($0)".utf8) }
        var rows = MemoryRows()
        let add = try Command(request: words("ZADD ranking") + members.flatMap { [$0, $0] }).operation
        _ = try machine.perform(try #require(add as? any WriteOperation).erased, slot: 1, on: &rows)
        let counting = CountingRows(rows)
        var staged = StagedRows(over: counting)
        let removal = try #require(try Command(request: words("ZREM ranking") + members.prefix(900)).operation as? any WriteOperation)
        #expect(try machine.perform(removal.erased, slot: 2, on: &staged) == .integer(900))
        #expect(counting.readCount < 20 * 900)
    }
}
