import DecreeCommandFixtures
import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// A view reads a collection straight from the file, unless memory has changes of it.
@Suite struct LargeCollectionReadTests {
    private static let reads = [
        "HGETALL hash", "HKEYS hash", "HVALS hash", "ZRANGE ranks 0 -1", "ZRANGE ranks 3 900 REV", "ZRANGE ranks (0 50 BYSCORE LIMIT 5 400",
        "ZRANGE ranks +inf -inf BYSCORE REV LIMIT 2 3",
    ]

    private func expectViewToAgree(with table: DrivenTable) {
        for read in Self.reads {
            table.replica.table.readOnSeparateThread(.request(read), at: ReadTime(groupClockMilliseconds: table.time))
            let answer = table.read(read)
            #expect(table.recorder.seen.longAnswers.last == answer, "\(read)")
            #expect(answer?.byteCount ?? 0 > 50)
        }
    }

    @Test func readsOnAndOffTableThreadGiveSameAnswers() throws {
        let table = try DrivenTable()
        table.write(
            "HSET hash long \(String(repeating: "x", count: 3000)) " + (1...1200).map { "field\($0) value\($0)" }.joined(separator: " "))
        table.write("ZADD ranks -0 zero " + (1...1200).map { "\($0 % 97) member\($0)" }.joined(separator: " "))
        expectViewToAgree(with: table)
        try table.restart()
        expectViewToAgree(with: table)
        for write in ["HDEL hash field7", "HSET hash field8 new", "ZREM ranks member500", "ZADD ranks 1.5 new"] { table.write(write) }
        expectViewToAgree(with: table)
        table.write("HPEXPIRE hash 10 FIELDS 1 field9")
        try table.restart()
        table.time += 20
        table.write("SET other value")
        expectViewToAgree(with: table)
    }

    /// All elements are damaged, so any attempt to read one would fail the table.
    @Test(arguments: ["HGETALL hash", "ZRANGE ranks 0 -1"]) func fullReadOfLargeCollectionMovesOffTheTableThread(read: String) throws {
        let table = try DrivenTable()
        for first in stride(from: 0, to: 17_000, by: 1000) {
            let numbers = first..<first + 1000
            table.write((read.hasPrefix("H") ? "HSET hash " : "ZADD ranks ") + numbers.map { "\($0) \($0)" }.joined(separator: " "))
        }
        try table.restart {
            _ = try shell($0, "UPDATE element_rows SET checksum = 0")
            try blessPages(of: $0)
        }
        #expect(table.read(read) == .failed(.takesLong) && table.recorder.seen.failures.isEmpty)
        table.replica.table.readOnSeparateThread(.request(read), at: ReadTime(groupClockMilliseconds: table.time))
        #expect(table.recorder.seen.longAnswers.isEmpty, "the view verifies each element")
    }
}
