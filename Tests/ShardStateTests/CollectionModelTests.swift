import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState
import Testing

/// Runs random commands on collections, and compares the results with Swift's own collections.
@Suite struct CollectionModelTests {
    private func ask(_ shard: Shard, _ line: String, _ rest: [Bytes] = []) throws -> Outcome {
        try shard.table.answer(.request(line, rest))
    }

    private func run(_ shard: inout Shard, _ line: String, _ rest: [Bytes] = []) throws -> Outcome { try shard.run(.request(line, rest)) }

    private static func texts(_ outcome: Outcome) -> [String] {
        guard case .values(let values) = outcome else { return ["\(outcome)"] }
        return values.map { String(decoding: $0 ?? [], as: UTF8.self) }
    }

    /// Thousands of members, so that there are boundaries of several levels.
    @Test(arguments: 0..<4 as Range<UInt64>) func sortedSetRanksMatchTheModel(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var shard = try Shard()
        var model: [String: Double] = [:]
        let domain = [50, 400, 6_000, 20_000][Int(seed % 4)]
        for round in 0..<30 {
            let names = (0..<[1, 30, 600][random.number(below: 3)]).map { _ in "m\(random.number(below: domain))" }
            switch random.number(below: 5) {
            case 0, 1, 2:
                let scores = names.map { _ in Double(random.number(below: 100)) / 2 - 20 }
                for (name, score) in zip(names, scores) { model[name] = score }
                _ = try run(&shard, "ZADD k", zip(scores, names).flatMap { [bytes("\($0)"), bytes($1)] })
            case 3:
                for name in names { model[name] = nil }
                _ = try run(&shard, "ZREM k", names.map(bytes))
            default:
                let count = model.values.count { 0..<1 ~= $0 }
                #expect(try run(&shard, "ZREMRANGEBYSCORE k 0 (1") == .integer(Int64(count)))
                model = model.filter { !(0..<1 ~= $0.value) }
            }
            let sorted = model.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key)
            #expect(try ask(shard, "ZCARD k") == .integer(Int64(sorted.count)))
            for _ in 0..<6 where !sorted.isEmpty {
                let (rank, isReversed) = (random.number(below: sorted.count), random.number(below: 2) == 1)
                let order = isReversed ? Array(sorted.reversed()) : sorted
                let name = order[rank]
                let place = "seed \(seed), round \(round), rank \(rank) of \(sorted.count), reversed \(isReversed)" as Comment
                #expect(
                    try ask(shard, isReversed ? "ZREVRANK k" : "ZRANK k", [bytes(name)])
                        == .items([.integer(Int64(rank)), .value(Score(model[name] ?? 0).text)]), place)
                let found = Self.texts(try ask(shard, "ZRANGE k \(rank) \(rank + 5) WITHSCORES" + (isReversed ? " REV" : "")))
                #expect(stride(from: 0, to: found.count, by: 2).map { found[$0] } == Array(order[rank...].prefix(6)), place)
            }
            let (lower, upper, offset) = (
                Double(random.number(below: 40)) - 20, Double(random.number(below: 40)), random.number(below: 300)
            )
            let inside = sorted.filter { name in model[name].map { lower < $0 && $0 <= upper } ?? false }
            #expect(try ask(shard, "ZCOUNT k (\(lower) \(upper)") == .integer(Int64(inside.count)))
            for isReversed in [false, true] {
                let bounds = isReversed ? "\(upper) (\(lower) REV" : "(\(lower) \(upper)"
                let found = Self.texts(try ask(shard, "ZRANGE k \(bounds) BYSCORE LIMIT \(offset) 4 WITHSCORES"))
                let expected = (isReversed ? Array(inside.reversed()) : inside).dropFirst(offset).prefix(4)
                #expect(stride(from: 0, to: found.count, by: 2).map { found[$0] } == Array(expected), "seed \(seed), offset \(offset)")
            }
        }
    }

    @Test(arguments: 0..<6 as Range<UInt64>) func listCommandsMatchAnArrayModel(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var shard = try Shard()
        var model: [String] = []
        for step in 0..<1_500 {
            let item = "\(random.number(below: 30))"
            let (flag, index) = (Int64(random.number(below: 2)), random.number(below: 60) - 20)
            let place = "seed \(seed), step \(step)" as Comment
            switch random.number(below: 12) {
            case 0...4:
                if flag == 1 { model.append(item) } else { model.insert(item, at: 0) }
                #expect(try run(&shard, flag == 1 ? "RPUSH k" : "LPUSH k", [bytes(item)]) == .integer(Int64(model.count)), place)
            case 5:
                let taken = flag == 1 ? model.popLast() : model.isEmpty ? nil : model.removeFirst()
                let expected = taken.map { Outcome.items([.integer(0), .values([bytes($0)])]) } ?? .items([])
                #expect(try run(&shard, flag == 1 ? "RPOP k 1" : "LPOP k 1") == expected, place)
            // Always inserts next to the same element, so that the gap between two positions runs out.
            case 6...8:
                let pivot = model.firstIndex(of: "7")
                if let pivot { model.insert(item, at: pivot + Int(flag)) }
                let expected = model.isEmpty ? 0 : pivot == nil ? -1 : Int64(model.count)
                #expect(try run(&shard, "LINSERT k \(flag == 1 ? "AFTER" : "BEFORE") 7 \(item)") == .integer(expected), place)
            case 9:
                let place = index < 0 ? index + model.count : index
                let isThere = model.indices.contains(place)
                if isThere { model[place] = item }
                let outcome = try run(&shard, "LSET k \(index) \(item)")
                #expect(outcome == (model.isEmpty ? .failed(.noSuchKey) : isThere ? .done : .failed(.indexOutOfRange)))
            case 10:
                var rest = random.number(below: 3)
                let all = rest == 0
                let wanted = Int64(rest)
                model.removeAll { element in
                    guard element == item, all || rest > 0 else { return false }
                    rest -= 1
                    return true
                }
                _ = try run(&shard, "LREM k \(wanted) \(item)")
            default:
                guard step.isMultiple(of: 7) else { continue }
                _ = try run(&shard, "LTRIM k 1 150")
                model = Array(model.dropFirst().prefix(150))
            }
            #expect(Self.texts(try ask(shard, "LRANGE k 0 -1")) == model, place)
            let expected =
                model.indices.contains(index < 0 ? index + model.count : index) ? model[index < 0 ? index + model.count : index] : nil
            #expect(try ask(shard, "LINDEX k \(index)") == .value(expected.map(bytes)), place)
        }
    }

    @Test(arguments: [10, 300, 1_000]) func randomMemberIsUniformlyDistributed(count: Int) throws {
        var shard = try Shard()
        _ = try run(&shard, "SADD k", (0..<count).map { bytes("member \($0)") })
        var seen: [String: Int] = [:]
        let draws = 20 * count
        for text in Self.texts(try shard.draw("SRANDMEMBER k \(-draws)", seed: 7)) { seen[text, default: 0] += 1 }
        // The sum of squares has as many degrees of freedom as there are members, less one.
        let spread = (0..<count).reduce(0.0) {
            $0 + Double((seen["member \($1)"] ?? 0) - 20) * Double((seen["member \($1)"] ?? 0) - 20) / 20
        }
        #expect(abs(spread - Double(count)) < 6 * (2 * Double(count)).squareRoot())
        #expect(Set(Self.texts(try shard.draw("SRANDMEMBER k \(count / 10)", seed: 3))).count == count / 10)
    }

    @Test func hashScanReturnsEachFieldOnceWhileOthersChange() throws {
        var shard = try Shard()
        let lasting = (0..<2_000).map { bytes("lasting \($0)") }
        _ = try run(&shard, "HSET k", lasting.flatMap { [$0, $0] })
        var (cursor, seen, round) = (UInt64(0), [[UInt8]](), 0)
        repeat {
            round += 1
            _ = try run(&shard, "HSET k", [bytes("new \(round)"), []])
            _ = try run(&shard, "HDEL k", [bytes("new \(round - 3)")])
            let outcome = try ask(shard, "HSCAN k \(cursor) COUNT 13 NOVALUES MATCH lasting*")
            guard case .page(let next, let keys) = outcome else { return #expect(outcome == .page(next: 0, keys: [])) }
            seen += keys
            cursor = next
        } while cursor != 0 && round < 1_000
        #expect(seen.count == lasting.count && Set(seen) == Set(lasting))
    }

    @Test func scoresAreFormattedAsInRedis() {
        let texts: [(Double, String)] = [
            (0, "0"), (-0.0, "-0"), (3, "3"), (-17, "-17"), (0.1, "0.1"), (3.14159, "3.14159"), (1e20, "1e+20"), (1.5e300, "1.5e+300"),
            (1e-5, "0.00001"), (1.25e-7, "1.25e-7"), (123_456_789.125, "123456789.125"), (.infinity, "inf"), (-.infinity, "-inf"),
            (9_007_199_254_740_992, "9007199254740992"),
        ]
        for (number, text) in texts { #expect(String(decoding: Score(number).text, as: UTF8.self) == text) }
    }
}

@Suite struct FieldExpiryTests {
    private static let key = bytes("h")

    private func run(_ shard: inout Shard, _ line: String, _ rest: [String] = [], at time: UInt64) throws -> Outcome {
        try shard.run(.request(line, rest.map(bytes)), at: time)
    }

    private func ask(_ shard: Shard, _ line: String) throws -> Outcome { try shard.table.answer(.request(line)) }

    @Test func hashFieldExpiresWithoutAffectingOtherFields() throws {
        var shard = try Shard()
        _ = try run(&shard, "HSET h", ["a", "1", "b", "2", "c", "3"], at: 1_000)
        #expect(try run(&shard, "HPEXPIRE h 500 FIELDS 3 a x b", at: 1_000) == .integers([1, -2, 1]))
        #expect(try run(&shard, "HPEXPIREAT h 9000 FIELDS 1 b", at: 1_000) == .integers([1]))
        #expect(try ask(shard, "HPEXPIRETIME h FIELDS 4 a b c x") == .integers([1_500, 9_000, -1, -2]))
        // Time goes on without commands.
        let question = try Query.request("HPTTL h FIELDS 1 a")
        #expect(try shard.table.answer(question, at: 1_100) == .integers([400]))
        #expect(try shard.table.answer(.read(GetTimeToLive(key: Self.key, isAbsoluteTime: true))) == .integer(-1))
        // The row's expiry time is that of the first field to expire.
        #expect(shard.table.rows.row(of: Self.key)?.expiresAt == 1_500)
        try shard.run(.write(Expire(key: Self.key, .until(20_000), condition: .always)), at: 1_400)
        #expect(try shard.table.answer(.read(GetTimeToLive(key: Self.key, isAbsoluteTime: true))) == .integer(20_000))
        #expect(shard.table.rows.row(of: Self.key)?.expiresAt == 1_500)

        // The expired field is not removed yet, but is no longer visible.
        try shard.run(.write(Expire(key: bytes("other"), .until(5), condition: .always)), at: 1_600)
        #expect(try ask(shard, "HLEN h") == .integer(2))
        #expect(try ask(shard, "HMGET h a c") == .values([nil, bytes("3")]))
        let session = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: .removeExpired(keys: [Self.key]), time: 1_700)
        _ = try shard.table.apply(session, slot: shard.table.appliedUpTo + 1, stamp: 1)
        #expect(shard.table.rows.row(of: Self.key)?.expiresAt == 9_000)
        #expect(try run(&shard, "HPERSIST h FIELDS 2 b c", at: 1_800) == .integers([1, -1]))
        #expect(shard.table.rows.row(of: Self.key)?.expiresAt == 20_000)
        #expect(shard.table.rows.allElements.count == 2)
    }

    /// Most fields have expired, but are not removed yet.
    @Test func randomFieldSkipsExpiredFields() throws {
        var shard = try Shard()
        let names = (0..<1_000).map { "f\($0)" }
        _ = try run(&shard, "HSET h", names.flatMap { [$0, "1"] }, at: 1_000)
        _ = try run(&shard, "HPEXPIRE h 100 FIELDS 900", Array(names.dropFirst(100)), at: 1_000)
        try shard.run(.write(Expire(key: bytes("other"), .until(5), condition: .always)), at: 2_000)
        for count: Int64 in [50, 200, 2_000] {
            guard case .values(let drawn) = try shard.draw("HRANDFIELD h \(count)", seed: 7) else {
                Issue.record("no values")
                continue
            }
            #expect(Set(drawn.compactMap(\.self)).isSubset(of: Set(names.prefix(100).map(bytes))))
            #expect(Set(drawn).count == min(Int(count), 100))
        }
    }

    /// Each replica picks the members itself when it applies the command.
    @Test func allReplicasPopTheSameRandomMembers() throws {
        let drawn = try (0..<3).map { _ in
            var shard = try Shard()
            _ = try run(&shard, "SADD h", (0..<100).map { "m\($0)" }, at: 1_000)
            return try shard.draw("SPOP h 5", seed: 7, at: 1_000)
        }
        guard case .values(let members) = drawn[0] else { return #expect(drawn[0] == .values([])) }
        #expect(members.count == 5 && Set(drawn).count == 1)
    }

    @Test func overwritingAFieldClearsItsTTLButIncrementKeepsIt() throws {
        var shard = try Shard()
        _ = try run(&shard, "HSETEX h PX 100 FIELDS 2 a 1 b 1", at: 1_000)
        _ = try run(&shard, "HSET h", ["a", "2"], at: 1_000)
        _ = try run(&shard, "HINCRBY h b 1", at: 1_000)
        #expect(try ask(shard, "HPTTL h FIELDS 2 a b") == .integers([-1, 100]))
        #expect(try run(&shard, "HSET h", ["b", "3"], at: 1_100) == .integer(1))
        #expect(try run(&shard, "HPEXPIREAT h 5 FIELDS 2 a b", at: 1_100) == .integers([2, 2]))
        #expect(shard.table.rows.count == 0 && shard.table.rows.allElements.isEmpty)
    }
}

extension Shard {
    /// Runs a request that draws random members with this seed.
    fileprivate mutating func draw(_ line: String, seed: UInt64, at time: UInt64 = 0) throws -> Outcome {
        let parser = CommandParser(keyBytesMax: 99, valueBytesMax: 99, commandBytesMax: 999, wallClockMicroseconds: { 0 }, random: { seed })
        return switch try parser.command(words(line)).command {
        case .query(let query): try table.answer(query)
        case .mutation(let mutation): try run(mutation, at: time)
        }
    }
}
