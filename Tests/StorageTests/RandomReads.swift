import DecreeCommandFixtures
import DecreeCommands
import DecreeRandomness
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Synchronization
import Testing

/// Short reads of the keys of `RandomCommands`. They fill a table's caches with ranges that overlap, touch and leave gaps.
struct RandomReads {
    private var random: SplitMix64
    /// How many reads the table has answered inline.
    private(set) var briefCount: Int = 0

    init(seed: UInt64) { random = SplitMix64(seed: seed) }

    private mutating func query() -> Query {
        let name = random.number(below: RandomCommands.keys)
        let (member, index) = ("m\(random.number(below: 400))", random.number(below: 100))
        let score = Double(random.number(below: 20) - 10) / 4
        let lines = [
            "GET ?", "PTTL ?", "EXISTS ?", "STRLEN ?", "MGET ? ?", "HGETALL ?", "HGET ? \(member)", "SMEMBERS ?", "SISMEMBER ? \(member)",
            "ZRANGEBYSCORE ? \(score) \(score + 0.5) WITHSCORES", "ZREVRANGEBYSCORE ? \(score) -inf LIMIT 0 3", "ZRANK ? \(member)",
            "ZRANGE ? \(index) \(index + 4)", "LRANGE ? \(index) \(index + 4)", "LRANGE ? 0 -1", "LINDEX ? -1", "XREVRANGE ? + - COUNT 2",
        ]
        let key = [bytes("key\(name)")]
        return .request(lines[random.number(below: lines.count)], key, key, in: name % 3 == 0 ? RandomCommands.database : .first)
    }

    /// `slot` is the last one applied. Each read is made at the log's time, and at a later one.
    mutating func compare(
        _ table: TableStore, _ executor: InlineExecutor, _ recorder: Recorder, _ reference: ReferenceTable, slot: UInt64, _ place: Comment
    ) throws {
        for _ in 0..<80 {
            let query = query()
            let later = ReadTime(
                groupClockMilliseconds: slot * 10 + UInt64(random.number(below: 500)),
                failsOnUnloggedExpiry: random.number(below: 2) == 0)
            for time in [later, ReadTime()] {
                executor.allowsReads.store(true, ordering: .relaxed)
                let brief = table.answerInline(query, at: InlineReadRequirements(readTime: time))
                var lent: Outcome?
                if case .get(let key) = query {
                    _ = table.withStringValue(of: key, at: InlineReadRequirements(readTime: time)) { lent = .value($0.map { Array($0) }) }
                }
                executor.allowsReads.store(false, ordering: .relaxed)
                table.read([query], at: time)
                #expect(lent == nil || lent == recorder.lastAnswer, place)
                guard let brief else { continue }
                briefCount += 1
                #expect(brief == recorder.lastAnswer && brief != .failed(.expiryPending), place)
            }
            #expect(recorder.lastAnswer == (try reference.answer(query)), place)
        }
    }
}
