import DecreeCheckers
import DecreePaxos
import DecreeRESP
import DecreeSharding
import DecreeVirtualWorld

/// As soon as any reply has shown a change, a client at each node reads it. None may see the earlier state.
final class FreshWorkload: NodeWorkload {
    /// A number that never decreases.
    private final class Gauge {
        let database: Int
        /// Builds the read. The last value of its reply is the number, times `sign`.
        let read: (Program) -> Request
        let sign: Int
        /// The highest number that a reply has shown.
        var shown: Int = .min
        /// False where a read may be ahead of later ones, so that only the replies to changes count.
        var trustsReads: Bool = true

        init(in database: Int, sign: Int = 1, read: @escaping (Program) -> Request) {
            self.database = database
            self.sign = sign
            self.read = read
        }
    }

    private var gauge: Gauge?
    /// While this is true, the readers also read without being notified, since a read may be the first to show the change.
    private var isChanging: Bool = false
    private var newsCount: Int = 0
    private var readers: [Program] = []
    private var addedKeyCount: Int = 0
    /// The library's next version. Nil after a load has failed, since that load may still replace a later version.
    private var libraryVersion: Int? = 0

    override func start() {
        space.repeating { [self] program, _ in
            for _ in 0..<3 {
                try change(program)
                try program.sleep(milliseconds: 1...30)
            }
        }
        for node in space.run.simulation.nodes { space.run.startClient(space.name) { [self] in try follow($0, at: node) } }
        if !space.run.simulation.startsWithLastRelease { space.run.startClient(space.name) { [self] in try countDuringMoves($0) } }
    }

    // MARK: Changes

    private func change(_ program: Program) throws {
        switch program.random.below(13) {
        case 0...3: try raiseCounter(program)
        case 4, 5: try raiseElement(program)
        case 6, 7: try raisePair(program)
        case 8: try addKey(program)
        case 9: try replaceLibrary(program)
        // Each flush restarts a merge.
        case 10 where space.run.mergeBeganAt == nil: try flush(program)
        default: try expire(program)
        }
    }

    /// Increments a counter. Some readers use `COPY`, which goes through the log, and may show a write before its own client has the reply.
    private func raiseCounter(_ program: Program) throws {
        let (key, copy): (String, String) = (space.key("counter"), space.key("copy"))
        let far = space.key("absent", family: program.random.below(space.run.plan.familyCount))
        let next = Gauge(in: space.database) { [space] reader in
            switch reader.random.below(6) {
            case 0: Request(.transaction, keys: [key, copy], [["COPY", key, copy, "REPLACE"], ["GET", copy]])
            case 1: Request(.transaction, keys: [far, key], [["GET", far], ["GET", key]])
            case 2, 3: Request(script: Request.readingScript, keys: [key])
            default: Request(["GET", key], space.run.way(reader))
            }
        }
        try change(next, by: Request(["INCR", key], space.run.way(program)), program) { $0.number }
    }

    private func raiseElement(_ program: Program) throws {
        let (hash, scores, list): (String, String, String) = (space.key("hash"), space.key("scores"), space.key("list"))
        let (write, read): ([String], [String]) = program.random.pick([
            (["HINCRBY", hash, "f", "1"], ["HGET", hash, "f"]), (["ZINCRBY", scores, "1", "m"], ["ZSCORE", scores, "m"]),
            (["RPUSH", list, "e"], ["LLEN", list]),
        ])
        let next = Gauge(in: space.database) { [space] in Request(read, space.run.way($0)) }
        try change(next, by: Request(write, space.run.way(program)), program) { $0.number }
    }

    /// Increments two counters together. They may be in two shards, and must always be equal.
    private func raisePair(_ program: Program) throws {
        let keys = [space.key("pair"), space.key("pair", family: (space.family + 1) % space.run.plan.familyCount)]
        let next = Gauge(in: space.database) { [space] reader in
            let order = keys.shuffled(using: &reader.random)
            guard reader.random.isTrue(perMille: 400) else { return Request(["GET", order[0]], space.run.way(reader)) }
            return Request(reader.random.pick([.transaction, .crossShardScript]), keys: order, order.map { ["GET", $0] })
        }
        try change(next, by: Request(.transaction, keys: keys, keys.map { ["INCR", $0] }), program) { $0.number }
    }

    private func addKey(_ program: Program) throws {
        let next = Gauge(in: WorkloadKind.countedDatabase) { _ in Request(keyless: ["DBSIZE"]) }
        // A split that began at an older feature level counts its keys twice.
        next.trustsReads = !space.run.simulation.startsWithLastRelease
        try change(next, by: Request(["SET", space.newKey("k"), "1"]), program) { _ in
            addedKeyCount += 1
            return addedKeyCount
        }
    }

    private func replaceLibrary(_ program: Program) throws {
        guard let version = libraryVersion.take() else { return }
        let key = space.key("absent")
        let next = Gauge(in: space.database) { _ in
            let call = Request(.plain, keys: [key], [["FCALL", "fresh", "1", key]])
            return version == 0 ? call.expecting("Function not found") : call
        }
        // A load reaches the shards one by one, and the key may move meanwhile.
        next.trustsReads = false
        let source = "#!lua name=fresh\nredis.register_function('fresh', function() return \(version) end)"
        try change(next, by: Request(keyless: ["FUNCTION", "LOAD", "REPLACE", source]), program) { _ in
            libraryVersion = version + 1
            return version
        }
    }

    private func flush(_ program: Program) throws {
        let key = space.newKey("k")
        let next = Gauge(in: WorkloadKind.emptiedDatabase, sign: -1) { [space] in Request(["EXISTS", key], space.run.way($0)) }
        guard try ClientConnection(program, database: next.database).send(Request(["SET", key, "1"])).isDone else { return }
        try change(next, by: Request(keyless: ["FLUSHDB"]), program) { _ in 0 }
    }

    /// Keys expire one after the other. An entry that writes none of them may be the first to show that.
    private func expire(_ program: Program) throws {
        let keys = (0..<6).map { _ in space.newKey("x") }
        let other = space.key("other")
        let next = Gauge(in: space.database, sign: -1) { [space] in Request(space.run.way($0), keys: keys, [["EXISTS"] + keys]) }
        let spacing = program.random.pick([10, 30, 60])
        let writes = keys.enumerated().map { ["SET", $1, "1", "PX", "\(($0 + 1) * spacing)"] }
        guard try space.connection(program).send(Request(.transaction, keys: keys, writes)).isDone else { return }
        for _ in 0..<3 {
            try change(next, by: Request(.transaction, keys: keys, [["INCR", other], ["EXISTS"] + keys]), program) { $0.number }
            try program.sleep(milliseconds: 1...Int64(spacing))
        }
    }

    private func change(_ next: Gauge, by request: Request, _ program: Program, number: (Reply) -> Int?) throws {
        gauge = next
        isChanging = true
        let response = try ClientConnection(program, database: next.database).send(request)
        isChanging = false
        if let value = response.values.last.flatMap(number) { show(value * next.sign, of: next) }
    }

    private func show(_ number: Int, of gauge: Gauge) {
        guard number > gauge.shown else { return }
        gauge.shown = number
        newsCount += 1
        for reader in readers { reader.simulation.after(.zero) { [weak reader] in reader?.wake() } }
    }

    // MARK: Readers

    private func follow(_ program: Program, at node: SimulatedNode) throws {
        readers.append(program)
        defer { readers.removeAll { $0 === program } }
        var connections: [Int: ClientConnection] = [:]
        // A connection that ends by itself would do so in the dictionary's order, which differs from run to run.
        defer { for database in connections.keys.sorted() { connections[database]?.close() } }
        var knownCount = 0
        while program.simulation.isUnderLoad {
            let hasNews = try program.wait(atMost: program.random.milliseconds(5...300)) { newsCount > knownCount }
            knownCount = newsCount
            guard let gauge, hasNews || isChanging else { continue }
            let connection = connections[gauge.database] ?? ClientConnection(program, database: gauge.database, at: node)
            connections[gauge.database] = connection
            if program.random.isTrue(perMille: 80) { try findLogEnd(program, connection) } else { try read(gauge, program, connection) }
        }
    }

    private func read(_ gauge: Gauge, _ program: Program, _ connection: ClientConnection) throws {
        let shown = gauge.shown
        let request = gauge.read(program)
        guard let reply = try connection.send(request).values.last else { return }
        let number = reply.number ?? 0
        try program.expect(
            number * gauge.sign >= shown,
            "stale read: \(request.way) \(request.commands) gives \(number), and an earlier reply \(shown * gauge.sign)")
        if gauge.trustsReads { show(number * gauge.sign, of: gauge) }
    }

    /// Checks that `DBSIZE` never decreases. No key of this database is deleted, so it could only do so if moving keys were counted twice
    /// or not at all.
    private func countDuringMoves(_ program: Program) throws {
        let connection = ClientConnection(program, database: WorkloadKind.countedDatabase)
        _ = try connection.send(Request(["SET", space.newKey("k"), "1"]))
        var highest = 0
        while program.simulation.isUnderLoad {
            if let count = try connection.send(Request(keyless: ["DBSIZE"])).value.number {
                try program.expect(count >= highest, "counting: DBSIZE gives \(count), and an earlier reply \(highest)")
                highest = count
            }
            try program.sleep(milliseconds: space.run.movingFamilies.isEmpty ? 100...200 : 1...10)
        }
    }

    /// Checks `DECREE LOG END`. A backup ends at that slot, so it must cover every write that may have been acknowledged.
    private func findLogEnd(_ program: Program, _ connection: ClientConnection) throws {
        let map = space.run.plan.maps[space.run.epoch]
        guard let index = map.ordinal(owning: Array(space.key("").utf8)), !space.run.holdsClients else { return }
        let shard = map.shards[index]
        let applied = program.simulation.chosen[program.simulation.ordinal(of: shard.id)].lastSlot
        let request = Request(keyless: ["DECREE", "LOG", "END", shard.name]).expecting("ERR", "NOTLEADER")
        guard let end = try connection.send(request).value.number else { return }
        try program.expect(
            end >= applied.rawValue, "backups: the log of \(shard.name) ends at slot \(end), and \(applied) was applied before")
    }
}
