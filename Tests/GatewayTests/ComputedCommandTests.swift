import DecreeRESP
import DecreeCommands
import DecreeGateway
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// Geospatial and HyperLogLog commands. The expected replies are Redis 7's.
@Suite struct ComputedCommandTests {
    private static let sicily = "redis.call('GEOADD', 'g', 13.361389, 38.115556, 'Palermo', 15.087269, 37.502669, 'Catania') "

    @Test(arguments: [
        ("return redis.call('GEODIST', 'g', 'Palermo', 'Catania')", "$11\r\n166274.1516\r\n"),
        ("return redis.call('GEODIST', 'g', 'Palermo', 'Catania', 'km')", "$8\r\n166.2742\r\n"),
        ("return redis.call('GEODIST', 'g', 'Palermo', 'Rome')", "$-1\r\n"),
        ("return redis.call('GEOHASH', 'g', 'Palermo', 'Rome')", "*2\r\n$11\r\nsqc8b49rny0\r\n$-1\r\n"),
        ("return redis.call('GEOPOS', 'g', 'Palermo')[1]", "*2\r\n$20\r\n13.36138933897018433\r\n$20\r\n38.11555639549629859\r\n"),
        ("return redis.call('ZSCORE', 'g', 'Palermo')", "$16\r\n3479099956230698\r\n"),
        ("return redis.call('GEOSEARCH', 'g', 'FROMLONLAT', 15, 37, 'BYRADIUS', 100, 'km')", "*1\r\n$7\r\nCatania\r\n"),
        (
            "return redis.call('GEOSEARCH', 'g', 'FROMLONLAT', 15, 37, 'BYBOX', 400, 400, 'km', 'DESC')",
            "*2\r\n$7\r\nPalermo\r\n$7\r\nCatania\r\n"
        ),
        (
            "return redis.call('GEORADIUS', 'g', 15, 37, 200, 'km', 'WITHDIST', 'WITHHASH', 'COUNT', 1)",
            "*1\r\n*3\r\n$7\r\nCatania\r\n$7\r\n56.4413\r\n:3479447370796909\r\n"
        ),
        (
            "redis.call('GEOSEARCHSTORE', 'h', 'g', 'FROMMEMBER', 'Palermo', 'BYRADIUS', 50, 'km', 'STOREDIST') "
                + "return redis.call('ZRANGE', 'h', 0, -1, 'WITHSCORES')",
            "*2\r\n$7\r\nPalermo\r\n$1\r\n0\r\n"
        ),
        ("return redis.pcall('GEOADD', 'g', 200, 0, 'x')", "-ERR invalid longitude,latitude pair 200.000000,0.000000\r\n"),
        (
            "return redis.pcall('GEOSEARCH', 'g', 'FROMMEMBER', 'Rome', 'BYRADIUS', 1, 'm')",
            "-ERR could not decode requested zset member\r\n"
        ),
    ])
    func geoCommandRepliesMatchRedis(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(Self.sicily + script).reply == reply)
    }

    /// Searches across the date line and near the poles.
    @Test func geoSearchFindsNeighborsAcrossDateLineAndNearPoles() throws {
        for (longitude, latitude) in [(179.99, 10.0), (-179.99, -70.0), (0.0, 0.0), (90.0, 84.9), (-90.0, -84.9)] {
            let around = [(0.05, 0.0), (-0.05, 0.0), (0.0, 0.05), (0.0, -0.05)].enumerated().map { place, step in
                let turned =
                    longitude + step.0 > 180
                    ? longitude + step.0 - 360 : longitude + step.0 < -180 ? longitude + step.0 + 360 : longitude + step.0
                return "\(turned), \(latitude + step.1), 'm\(place)'"
            }
            let script =
                "redis.call('GEOADD', 'g', \(around.joined(separator: ", "))) "
                + "return #redis.call('GEOSEARCH', 'g', 'FROMLONLAT', \(longitude), \(latitude), 'BYRADIUS', 6, 'km')"
            #expect(try ScriptShard().evaluate(script).reply == ":4\r\n", "around \(longitude), \(latitude)")
        }
    }

    @Test(arguments: [
        (
            "return {redis.call('PFADD', 'p', 'a', 'b', 'a'), redis.call('PFADD', 'p', 'a'), redis.call('PFCOUNT', 'p')}",
            "*3\r\n:1\r\n:0\r\n:2\r\n"
        ),
        (
            "for i = 0, 9 do local t = {} for j = 1, 1000 do t[j] = 1000 * i + j end redis.call('PFADD', 'p', unpack(t)) end "
                + "return redis.call('PFCOUNT', 'p')",
            ":9988\r\n"
        ),
        (
            "redis.call('PFADD', 'p', 1, 2, 3) redis.call('PFADD', 'q', 3, 4) redis.call('PFMERGE', 'r', 'p', 'q') "
                + "return {redis.call('PFCOUNT', 'r'), redis.call('PFCOUNT', 'p', 'q')}",
            "*2\r\n:4\r\n:4\r\n"
        ),
        ("return redis.pcall('PFADD', 'text', 'a')", "-WRONGTYPE Key is not a valid HyperLogLog string value.\r\n"),
        // Register values that no elements can produce. Counting them must not crash the node.
        (
            "redis.call('SET', 'p', 'HYLL' .. string.rep('\\0', 12) .. string.rep('\\255', 12288)) return redis.call('PFCOUNT', 'p') > 0",
            ":1\r\n"
        ),
        (
            "redis.call('SET', 'p', 'HYLL' .. string.rep('\\0', 12) .. string.rep('\\243\\60\\207', 4096)) "
                + "return redis.call('PFCOUNT', 'p') > 0",
            ":1\r\n"
        ),
        // A value that Redis wrote, in its sparse form.
        ("redis.call('SET', 'p', 'HYLL\\1\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\128\\127\\255') return redis.call('PFCOUNT', 'p')", ":0\r\n"),
    ])
    func hyperLogLogRepliesMatchRedis(script: String, reply: String) throws {
        #expect(try ScriptShard().evaluate(script).reply == reply)
    }

    @Test func geoSearchWithBadArgumentsDoesNotAbortTransaction() throws {
        let client = try TestClient()
        _ = try client.ask("MULTI")
        #expect(try client.ask("GEOSEARCH", "a", "FROMMEMBER", "m", "BYRADIUS", "-1", "KM") == "+QUEUED\r\n")
        _ = try client.ask("SET", "a1", "1")
        #expect(try client.ask("EXEC") == "*2\r\n-ERR radius cannot be negative\r\n+OK\r\n")
    }

    @Test(arguments: [["GEOSEARCH", "long"], ["GEOSEARCHSTORE", "long", "a"], ["GEOSEARCHSTORE", "a", "long"]])
    func geoSearchWithTooLongKeyAbortsTransaction(words: [String]) throws {
        let client = try TestClient()
        let search = words.map { $0 == "long" ? String(repeating: "a", count: 4097) : $0 } + ["FROMMEMBER", "m", "BYRADIUS", "1", "KM"]
        _ = try client.ask("MULTI")
        try client.send(request(search))
        #expect(try client.received() == "-ERR key of 4097 bytes is over the limit of 4096 (key-bytes)\r\n")
        #expect(try client.ask("EXEC") == "-EXECABORT Transaction discarded because of previous errors.\r\n")
    }

    /// Replicas on different machines could compute different distances.
    @Test(arguments: [
        (["GEOSEARCH", "a"], false, false), (["GEOSEARCH", "a"], true, true), (["GEOSEARCHSTORE", "a1", "a"], false, true),
    ])
    func geoSearchCommandNeverEntersTheLog(words: [String], isInTransaction: Bool, isProcedure: Bool) throws {
        let client = try TestClient()
        let search = words + ["FROMMEMBER", "m", "BYRADIUS", "1", "KM"]
        for words in isInTransaction ? [["MULTI"], search, ["SET", "a2", "1"], ["EXEC"]] : [search] { try client.send(request(words)) }
        let sent = client.service.requests.map { if case .command(.mutation(.procedure)) = $0 { true } else { false } }
        #expect(sent == [isProcedure])
    }

    /// On the table's thread a pipeline of wide searches would stall every client of the shard.
    @Test(arguments: [512, 513]) func geoSearchOverManyMembersRunsAsProcedure(memberCount: Int) throws {
        let client = try TestClient()
        _ = try client.ask("SELECT", "2")
        try client.send(request(["GEOADD", "a"] + (0..<memberCount).flatMap { ["10", "50", "m\($0)"] }))
        let search = ["GEOSEARCH", "a", "FROMLONLAT", "10", "50", "BYRADIUS", "1", "KM", "COUNT", "1"]
        try client.send(request(search))
        let procedures = client.service.requests.compactMap { if case .command(.mutation(.procedure(let sent))) = $0 { sent } else { nil } }
        #expect(procedures.map { $0.requests.map(\.all) } == (memberCount > 512 ? [[search.map { Array($0.utf8) }]] : []))
        #expect(procedures.allSatisfy { $0.database.number == 2 && $0.keys == [$0.database.stored(Array("a".utf8))] })
    }

    @Test func geoSearchInProcedureHasNoMemberLimit() throws {
        let fill = "for i = 1, 600 do redis.call('GEOADD', 'g', 10, 50, i) end "
        let search = "return #redis.call('GEOSEARCH', 'g', 'FROMLONLAT', 10, 50, 'BYRADIUS', 1, 'km')"
        #expect(try ScriptShard().evaluate(fill + search).reply == ":600\r\n")
    }

    @Test(arguments: [["PFCOUNT"], ["PFMERGE", "a"]], [8, 9]) func hyperLogLogMergeOfManyKeysRunsAsProcedure(words: [String], keyCount: Int)
        throws
    {
        let client = try TestClient()
        try client.send(request(words + (0..<keyCount).map { "a\($0)" }))
        #expect(client.service.requests.map { if case .command(.mutation(.procedure)) = $0 { true } else { false } } == [keyCount > 8])
    }

    /// A dense HyperLogLog is updated in place.
    @Test func denseHyperLogLogIsSameWhetherAddedInOneOrTwoSteps() throws {
        let client = try TestClient()
        let elements = (0..<4000).map { "e\($0)" }
        for words in [["PFADD", "whole"] + elements, ["PFADD", "parts"] + elements[..<3000], ["PFADD", "parts"] + elements[3000...]] {
            try client.send(request(words))
        }
        #expect(try client.received() == ":1\r\n:1\r\n:1\r\n")
        #expect(try client.ask("PFADD", "parts", "e7", "e3999") == ":0\r\n")
        #expect(try client.ask("BITOP", "XOR", "difference", "whole", "parts") == ":12304\r\n")
        #expect(try client.ask("BITCOUNT", "difference") == ":0\r\n")
    }

    @Test func scriptReplicatesShorterOfPFADDAndItsResult() throws {
        let script = "for i = 1, 100 do redis.call('PFADD', 'h', string.rep('x', 100000) .. i) end return redis.call('PFADD', 'h', 'short')"
        let (reply, result) = try ScriptShard().evaluate(script)
        #expect(reply == ":1\r\n")
        let writes = result.transactionWithReadChecks.writes
        #expect(writes.count > 90 && writes.dropLast().allSatisfy { $0 is SetString })
        #expect(writes.last?.name == "hyper log log add")
    }

    @Test func scriptWithManyPfaddsMakesSmallLogEntry() throws {
        let script = """
            redis.call('SET', 'h', 'HYLL' .. string.rep('\\0', 12300))
            for i = 1, 4000 do redis.call('PFADD', 'h', i) end
            """
        let result = try ScriptShard(requestTimeout: 600_000).evaluate(script).result
        #expect(Command.mutation(.transaction(result.transactionWithReadChecks)).byteCount < 500_000)
        var rows = MemoryRows()
        for write in result.transactionWithReadChecks.writes { _ = try Interpreter().perform(write.typeErased, slot: 1, on: &rows) }
        let logged = try #require(try rows.value(of: Array("h".utf8)))
        #expect(try logged == result.writtenRows.first?.row?.string().bytes)
    }

    /// A procedure has limits on its time and its effects. A transaction of 100,000 `PFADD`s would take seconds to apply.
    @Test(arguments: [false, true]) func pfaddRunsAsProcedureOnlyInsideTransaction(isInTransaction: Bool) throws {
        let client = try TestClient()
        for words in isInTransaction ? [["MULTI"], ["PFADD", "a", "x"], ["EXEC"]] : [["PFADD", "a", "x"]] {
            try client.send(request(words))
        }
        #expect(client.service.requests.map { if case .command(.mutation(.procedure)) = $0 { true } else { false } } == [isInTransaction])
    }

    @Test func pfaddAboveWriteSizeLimitRunsAsProcedure() throws {
        var limits = GatewayLimits()
        limits.commandBytesMax = 100
        let client = try TestClient(limits: limits)
        try client.send(request(["PFADD", "a", String(repeating: "x", count: 200)]))
        #expect(client.service.requests.map { if case .command(.mutation(.procedure)) = $0 { true } else { false } } == [true])
    }
}
