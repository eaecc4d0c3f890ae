import DecreeCommands
import DecreeFuzzing
import DecreeRandomness
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

/// A command that runs in steps must have the same outcome and effects as if it ran atomically at its own slot.
@Suite struct StepTests {
    /// A shard that restarts from its stored records after every entry.
    private struct Shard {
        var workMax: UInt16?
        var rules = EntryRules.unmarked
        var machine = StateMachine()
        var rows = MemoryRows()
        var outcomes: [UInt64: Outcome] = [:]
        private var records: [UInt64: [UInt8]] = [:]
        private var written: [UInt64: UInt64] = [:]

        var recordBytes: Int { records.values.reduce(0) { $0 + $1.count } }

        init(workMax: UInt16?) { self.workMax = workMax }

        mutating func apply(_ mutation: Mutation, slot: UInt64) throws {
            var command = SessionCommand(
                session: SessionID(node: 1, random: 1), sequence: slot, answeredBelow: slot, mutation: mutation, time: 1000 + slot,
                answerBytesMax: 1 << 20, workMax: slot > 1 ? workMax : nil, rules: rules)
            if case .step = mutation { command = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation) }
            var finished: [UInt64: Outcome] = [:]
            let outcome = try machine.apply(command, slot: slot, stamp: 0, to: &rows) { turn, _ in
                if case .finished(let id, let outcome) = turn { finished[id.sequence] = outcome }
            }
            if command.session != .none { outcomes[slot] = outcome }
            outcomes.merge(finished) { $1 }
            for record in machine.deferred.takeChanges(since: &written) { records[record.id] = record.bytes }
            let restarted = try DeferredCommands(records: records)
            #expect(restarted == machine.deferred)
            machine = StateMachine(sessions: machine.sessions, absentKeys: machine.absentKeys, deferred: restarted)
        }
    }

    private static func randomCommand(_ random: inout SplitMix64) -> String {
        func pick(_ words: String...) -> String { words.randomElement(using: &random) ?? "" }
        func number(_ limit: Int = 40) -> Int { Int.random(in: 0..<limit, using: &random) }
        func many(_ item: (Int) -> String) -> String { (0...number()).map { _ in item(number(60)) }.joined(separator: " ") }
        let (l, s, z, h, x) = (pick("l1", "l2"), pick("s1", "s2"), pick("z1", "z2"), pick("h1", "h2"), pick("x1", "x2"))
        let (any, fields) = (pick(l, s, z, h, x, "other"), many { "f\($0)" })
        return pick(
            "RPUSH \(l) " + many { "\($0 % 7)" }, "LPUSH \(l) " + many { "\($0 % 7)" }, "LTRIM \(l) \(number()) \(-1 - number())",
            "LREM \(l) \(number(20) - 10) \(number(7))", "LINSERT \(l) \(pick("BEFORE", "AFTER")) \(number(8)) new",
            "LSET \(l) \(number(80) - 40) 7", "\(pick("LPOP", "RPOP")) \(l) \(number())", "LMPOP 2 l1 l2 LEFT COUNT \(1 + number())",
            "SADD \(s) " + many { "\($0)" }, "SADD \(s) " + many { $0 < 3 ? "-0\($0)" : "\($0)" }, "SREM \(s) " + many { "\($0)" },
            "\(pick("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE")) \(pick(s, s, any)) \(pick("s1 s2", "s2 s1", "s1", "s1 " + any))",
            "ZADD \(z) \(pick("", "", "GT CH", "NX")) " + many { "\($0 % 9) \($0)" }, "ZADD \(z) " + many { "\($0) \($0)" },
            "ZREM \(z) " + many { "\($0)" }, "ZREMRANGEBYSCORE \(z) \(number(9)) \(number())",
            "ZREMRANGEBYRANK \(z) \(number(9)) \(number())",
            "\(pick("ZPOPMIN", "ZPOPMAX")) \(z) \(number())", "ZDIFFSTORE \(z) 2 \(pick("z1 z2", "z2 z1", "z1 s1"))",
            "\(pick("ZUNIONSTORE", "ZINTERSTORE")) \(pick(z, any)) 2 z1 \(pick("z2", "s1")) WEIGHTS 2 -1 AGGREGATE \(pick("SUM", "MIN"))",
            "ZRANGESTORE \(z) \(pick("z1", "z2")) \(pick("2 -3", "1 30 REV", "3 50 BYSCORE LIMIT 2 25"))",
            "HSET \(h) " + many { "f\($0) \($0)" }, "HSET \(h) " + many { "f\($0) v" }, "HDEL \(h) " + fields,
            "HPEXPIRE \(h) \(pick("0", "9", "30", "9000")) FIELDS \(fields.split(separator: " ").count) " + fields,
            "MULTI;" + many { _ in "XADD \(x) * f v;" } + "EXEC", "XTRIM \(x) MAXLEN \(number())", "XADD \(x) MAXLEN \(number()) * f v",
            "XGROUP CREATE \(x) g 0", "XREADGROUP GROUP g \(pick("c", "d")) COUNT \(1 + number()) STREAMS \(x) >",
            pick("XGROUP DELCONSUMER \(x) g c", "XGROUP DESTROY \(x) g"), "COPY \(l) \(pick("l1", "l2", any)) REPLACE",
            "COPY \(any) \(any.dropLast())\(pick("1", "2")) \(pick("REPLACE", "REPLACE", "", "DB 1"))", "PEXPIRE \(any) \(number(99))",
            "RESTORE \(any.dropLast())\(pick("1", "2")) 0 \(any) REPLACE", "RESTORE \(x) 0 \(pick("x1", "x2")) REPLACE",
            "MSET " + many { "k\($0) v" }, "DEL " + many { "k\($0)" } + " " + pick("", "", any),
            pick("FLUSHDB", "RENAME other k1", "INCR k1"),
            "MSETNX " + many { "\(pick("n", "n", "m"))\($0 * 7) v" },
            "MSETEX 9 " + (1...9).map { _ in "k\(number(20)) w " }.joined() + pick("XX", "NX", "PX 50"),
            "\(pick("HGETDEL \(h)", "HGETEX \(h) PX 20", "HGETEX \(h) PXAT 1", "HGETEX \(h) PERSIST")) FIELDS \(fields.split(separator: " ").count) "
                + fields,
            "HSETEX \(h) \(pick("FNX", "FXX", "NX", "XX", "")) \(pick("PX 40", "KEEPTTL", "PXAT 1")) FIELDS 6 "
                + (1...6).map { _ in "f\(number(60)) w " }.joined(),
            "SORT \(pick(l, s, z, any)) \(pick("", "ALPHA", "BY no", "BY k* ALPHA", "BY w*", "GET # GET k*")) \(pick("", "DESC")) \(pick("", "", "LIMIT 3 20")) STORE \(l)",
            "MSET " + many { "w\($0) \(pick("-0", "0", "-2.5", "-inf", "3", "1e3"))" },
            "XREADGROUP GROUP g \(pick("c", "d")) \(pick("", "COUNT 9")) STREAMS "
                + pick("x1 x2 > >", "x1 x2 > >", "\(x) 0", "\(x) 0", "x1 x2 0 >"),
            "MULTI;" + (0..<30).map { "XADD \(x) 9000-\($0) f v;" }.joined() + "XGROUP CREATE \(x) g 0;EXEC",
            "XCLAIM \(x) g d \(number(3)) " + many { "9000-\($0)" } + pick("", " FORCE", " FORCE JUSTID"),
            pick("XDELEX \(x)", "XACKDEL \(x) g") + pick(" ", " DELREF ", " ACKED ") + "IDS 12"
                + (0..<12).map { _ in " 9000-\(number(30))" }.joined(),
            "XTRIM \(x) \(pick("MAXLEN 5", "MINID 9000-20", "MAXLEN ~ 2 LIMIT 15")) \(pick("DELREF", "ACKED"))",
            "MULTI;SADD \(s) " + many { "\($0)" } + ";SCARD \(s);COPY \(z) other REPLACE;LTRIM \(l) 20 -1;LLEN \(l);EXEC")
    }

    /// The commands that the gateway parses from `lines`, separated by semicolons. `RESTORE` names a key to dump instead of a payload.
    private func commands(_ lines: String, _ client: TestClient) throws -> [Command] {
        let count = client.service.requests.count
        for line in lines.split(separator: ";") {
            var words = line.split(separator: " ").map { Array($0.utf8) }
            if line.hasPrefix("RESTORE") {
                _ = try client.received()
                try client.send(request([Array("DUMP".utf8), words[3]]))
                words[3] = Array(try client.receivedBytes().drop { $0 != 10 }.dropFirst().dropLast(2))
            }
            try client.send(request(words))
        }
        _ = try client.received()
        return client.service.requests[count...].compactMap { if case .command(let command) = $0 { command } else { nil } }
    }

    @Test func readWaitsOnlyForMultiStepCommandThatAffectsItsResult() throws {
        let client = try TestClient()
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: 20), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        func send(_ line: String) throws {
            for case .mutation(let mutation) in try commands(line, client) {
                slot += 1
                try shard.apply(mutation, slot: slot)
            }
        }
        try send("SADD source 1 2 3 4 5 6 7 8 9")
        #expect(shard.machine.deferred.lock(.rows(keys: [Array("source".utf8)])) && !shard.machine.deferred.lock(.count))
        for _ in 0..<10 {
            slot += 1
            try shard.apply(.step(workMax: 20), slot: slot)
        }
        try send("SUNIONSTORE target source")
        let (deferred, row) = (shard.machine.deferred, Query.rows(keys: [Array("source".utf8)]))
        #expect(deferred.lock(.count), "a later command of its pipeline may have been seen")
        #expect(!deferred.lock(row) && deferred.isUsing(Array("source".utf8)))
    }

    private static let fieldList = "FIELDS 60 " + (20..<80).map { "f\($0)" }.joined(separator: " ")

    @Test(arguments: [
        "ZPOPMIN z 90", "ZPOPMAX z 200", "LPOP l 90", "RPOP l 200", "SPOP s 1025", "HGETDEL h " + fieldList,
        "HGETEX h PX 9000 " + fieldList,
        "XREADGROUP GROUP g c COUNT 40 STREAMS x >", "XREADGROUP GROUP g c STREAMS x >",
        "XCLAIM x g c 0 " + (1...40).map { "\($0)-1" }.joined(separator: " ") + " FORCE",
    ])
    func longPopInScriptRunsInStepsWithSameResult(pop: String) throws {
        let client = try TestClient()
        func mutation(_ line: String) throws -> Mutation { .write(try #require(try commands(line, client).first?.write)) }
        func words(_ count: Int, _ word: (Int) -> String = String.init) -> String { (0..<count).map(word).joined(separator: " ") }
        let write = try mutation(pop)
        // Make the stream's entries too large for one answer.
        let entries = (1...60).map { "XADD x \($0)-1 f " + String(repeating: "v", count: pop.hasSuffix("c STREAMS x >") ? 10_000 : 1) }
        let fill =
            ["RPUSH l " + words(100), "SADD s " + words(1100), "HSET h " + words(100) { "f\($0) v" }] + entries + ["XGROUP CREATE x g 0"]
        var shards = [Shard(workMax: 20), Shard(workMax: nil)]
        for index in shards.indices {
            shards[index].rules = .level7
            let workMax = shards[index].workMax.take()
            try shards[index].apply(.openSession(timeToLive: 1000), slot: 1)
            try shards[index].apply(mutation("ZADD z " + (0..<100).map { "\($0 % 7) m\($0)" }.joined(separator: " ")), slot: 2)
            try shards[index].apply(.transaction(Transaction(conditions: [], commands: fill.map { .mutation(try mutation($0)) })), slot: 3)
            shards[index].workMax = workMax
            try shards[index].apply(.transaction(Transaction(conditions: [], commands: [.mutation(write)], reply: [1])), slot: 4)
        }
        var slot: UInt64 = 4
        while shards[0].machine.deferred.needsStep, slot < 1000 {
            slot += 1
            try shards[0].apply(.step(workMax: 100), slot: slot)
        }
        #expect(slot > 8 && shards[0].outcomes[4] == .value([1]))
        for case .query(let query) in try commands("ZRANGE z 0 -1;LRANGE l 0 -1;SMEMBERS s;HGETALL h;XINFO STREAM x FULL COUNT 0", client) {
            #expect(try shards[0].machine.answer(query, from: shards[0].rows) == shards[1].machine.answer(query, from: shards[1].rows))
        }
    }

    @Test func aStepRemovesABoundedNumberOfExpiredFields() throws {
        let client = try TestClient()
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: nil), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        let fields = (0..<200).map { "f\($0)" }
        let lines = "HSET h \(fields.map { $0 + " v" }.joined(separator: " "));HPEXPIRE h 1 FIELDS 200 \(fields.joined(separator: " "))"
        for case .mutation(let mutation) in try commands(lines, client) {
            slot += 1
            try shard.apply(mutation, slot: slot)
        }
        shard.workMax = 200
        for case .mutation(let copy) in try commands("COPY h other", client) { try shard.apply(copy, slot: 10) }
        let key = Array("h".utf8)
        for slot in 11..<UInt64(41) { try shard.apply(.removeExpired(keys: [key]), slot: slot) }
        for slot in 41..<UInt64(1000) where try shard.rows.collection(of: key)?.count == 200 {
            try shard.apply(.step(workMax: 200), slot: slot)
        }
        #expect(try 170..<200 ~= #require(try shard.rows.collection(of: key)).count)
    }

    @Test func hashTracksItsEarliestFieldExpiry() throws {
        let client = try TestClient()
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: nil), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        let steps: [(String, [UInt64])] = [
            ("HSET h a 1 b 2 c 3;HPEXPIREAT h 5000 FIELDS 2 a b", [5000]), ("HPEXPIREAT h 4000 FIELDS 1 c", [4000]),
            ("HPEXPIREAT h 6000 FIELDS 2 c a", [5000]), ("HDEL h b", [6000]), ("HPERSIST h FIELDS 2 a c", []),
        ]
        for (lines, details) in steps {
            for case .mutation(let mutation) in try commands(lines, client) {
                slot += 1
                try shard.apply(mutation, slot: slot)
            }
            #expect(try shard.rows.collection(of: Array("h".utf8))?.details.first == details.first, "\(lines)")
        }
    }

    @Test func xreadgroupOfManyEmptyStreamsTakesFewSteps() throws {
        let (client, keys) = (try TestClient(), (0..<100).map { "x\($0)" })
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: 1000), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        let read = "XREADGROUP GROUP g c STREAMS " + (keys + keys.map { _ in ">" }).joined(separator: " ")
        for case .mutation(let mutation) in try commands(keys.map { "XGROUP CREATE \($0) g 0 MKSTREAM;" }.joined() + read, client) {
            slot += 1
            try shard.apply(mutation, slot: slot)
        }
        #expect(!shard.machine.deferred.isIdle)
        for step in slot + 1...slot + 10 { try shard.apply(.step(workMax: 1000), slot: step) }
        #expect(shard.outcomes[slot] == .items([]))
    }

    /// A sort's progress is stored in one row of the table, whatever keys its elements refer to.
    @Test(arguments: ["ALPHA GET w*", "ALPHA BY w*"]) func sortWritesBoundedBytesPerStep(options: String) throws {
        let client = try TestClient()
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: nil), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        let lines = "RPUSH l " + String(repeating: "a ", count: 50) + ";SET wa " + String(repeating: "x", count: 20_000)
        for case .mutation(let mutation) in try commands(lines + ";SORT l \(options) STORE d", client) {
            (slot, shard.workMax) = (slot + 1, slot == 3 ? 100 : nil)
            try shard.apply(mutation, slot: slot)
        }
        var size: Int { shard.rows.allElements.reduce(0) { $0 + $1.element.subkey.count + $1.element.value.count } }
        for step in slot + 1..<200 where !shard.machine.deferred.isIdle {
            let before = size
            try shard.apply(.step(workMax: 100), slot: step)
            #expect(shard.recordBytes < 1_000 && size <= min(before + 65_000, options.contains("BY") ? 2_000 : .max))
        }
        #expect(shard.outcomes[slot] == .integer(50) && shard.rows.allElements.count == 100)
    }

    @Test(arguments: [nil, 60] as [UInt16?]) func aKeyKeepsItsTTLWhenNewFieldsReplaceExpiredOnes(workMax: UInt16?) throws {
        let client = try TestClient()
        var (shard, slot): (Shard, UInt64) = (Shard(workMax: workMax), 1)
        try shard.apply(.openSession(timeToLive: .max), slot: slot)
        let lines = "HSET h a 1;PEXPIREAT h 9000;HPEXPIRE h 1 FIELDS 1 a;HSETEX h FNX FIELDS 4 a 1 b 1 c 1 d 1"
        for case .mutation(let mutation) in try commands(lines, client) {
            slot += 1
            try shard.apply(mutation, slot: slot)
        }
        for step in slot + 1..<50 { try shard.apply(.step(workMax: 60), slot: step) }
        #expect(shard.outcomes[slot] == .integer(1) && shard.rows.state(of: Array("h".utf8))?.expiresAt == 9000)
    }

    @Test(arguments: Soak.sample(UInt64(1)...12, oneIn: 4) + [13, 14, 15]) func steppedCommandsMatchUnsteppedOnes(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (client, workMax) = (try TestClient(), [20, 60, 200][Int(seed % 3)] as UInt16)
        var (whole, stepped) = (Shard(workMax: nil), Shard(workMax: workMax))
        whole.rules = seed <= 12 ? .unmarked : seed.isMultiple(of: 2) ? .level4 : seed % 4 == 1 ? .level5 : .level7
        stepped.rules = whole.rules
        var (slot, stepCount, lines): (UInt64, Int, [UInt64: String]) = (1, 0, [:])
        try whole.apply(.openSession(timeToLive: .max), slot: slot)
        try stepped.apply(.openSession(timeToLive: .max), slot: slot)
        let reads = ["l1", "l2", "s1", "s2", "z1", "z2", "h1", "h2", "x1", "x2", "other", "k1", "k2"].map {
            "LRANGE \($0) 0 -1;SMEMBERS \($0);ZRANGE \($0) 0 -1 WITHSCORES;HGETALL \($0);XINFO STREAM \($0) FULL COUNT 0;PEXPIRETIME \($0);"
        }
        let queries = try commands(reads.joined(), client).compactMap { if case .query(let query) = $0 { query } else { nil } }
        for _ in 0..<50 {
            for _ in 0..<6 {
                let line = Self.randomCommand(&random)
                for case .mutation(let mutation) in try commands(line, client) {
                    slot += 1
                    lines[slot] = line
                    try whole.apply(mutation, slot: slot)
                    try stepped.apply(mutation, slot: slot)
                }
                while !stepped.machine.deferred.isIdle, Bool.random(using: &random) {
                    (slot, stepCount) = (slot + 1, stepCount + 1)
                    try stepped.apply(.step(workMax: workMax, unlocksFlushes: seed.isMultiple(of: 2)), slot: slot)
                }
            }
            for _ in 0..<10_000 where !stepped.machine.deferred.isIdle {
                (slot, stepCount) = (slot + 1, stepCount + 1)
                try stepped.apply(.step(workMax: workMax, unlocksFlushes: seed.isMultiple(of: 2)), slot: slot)
            }
            for (slot, line) in lines.sorted(by: { $0.key < $1.key }) {
                try #require(stepped.outcomes[slot] == whole.outcomes[slot], "\(line)")
            }
            for query in queries {
                let answers = try [stepped, whole].map { try $0.machine.answer(query, from: $0.rows) }
                try #require(answers[0] == answers[1], "\(query) after \(lines.sorted { $0.key < $1.key })")
            }
            lines = [:]
        }
        #expect(stepCount > 20)
    }
}
