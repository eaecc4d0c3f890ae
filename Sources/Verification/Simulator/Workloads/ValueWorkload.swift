import DecreeGateway
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeSharding
import DecreeVirtualWorld

/// Writes keys of every kind into every family and several databases, copies some, and never changes them. They stay readable through every
/// node, and `SCAN` and `KEYS` list them. Each family also has a long list, so that its split takes many steps.
final class ValueWorkload: NodeWorkload {
    private struct Value {
        let key: String
        let database: Int
        /// The command without its key.
        let read: [String]
        let expected: [String]
        /// Whether the read has to give `expected` in this order.
        var isOrdered: Bool = false

        var readCommand: [String] { [read[0], key] + read.dropFirst() }
    }

    private var values: [Value] = []

    private static let databases = [0, 0, 1, 15]

    override func start() {
        space.run.startClient(space.name) { [self] program in
            let connection = ClientConnection(program)
            let count = min(program.simulation.limits.shard.keyMoveElementsPerReadMax * program.random.pick([2, 8, 20]), 300)
            for family in 0..<space.run.plan.familyCount {
                let key = space.key("long", family: family)
                try connection.insist(Request(.transaction, keys: [key], [["DEL", key], ["RPUSH", key] + (0..<count).map { "\($0)" }]))
                values.append(Value(key: key, database: 0, read: ["LINDEX", "\(count - 1)"], expected: ["\(count - 1)"]))
            }
        }
        space.repeating(count: 2) { [self] program, _ in
            guard !values.isEmpty else { return }
            let value = program.random.pick(values)
            let connection = ClientConnection(program, database: value.database)
            switch program.random.below(8) {
            case 0 where values.count < 30, 1 where values.count < 30: try create(program)
            case 2 where values.count < 40 && value.read[0] != "LINDEX": try copy(value, program, connection)
            case 3: try list(database: value.database, program, connection)
            default: try check(connection.send(Request(value.readCommand, space.run.way(program))), value, program)
            }
        }
    }

    private func create(_ program: Program) throws {
        let tag = space.run.newTag("v")
        let database = program.random.pick(Self.databases)
        // The same name is a different key in each database.
        let reused = program.random.pick(values).key
        let isFree = !attempted.contains("\(database) \(reused)") && !reused.hasSuffix("long")
        let key = isFree ? reused : space.key(tag, family: program.random.below(space.run.plan.familyCount))
        let search = ["GEOSEARCH", "FROMLONLAT", "10", "50", "BYRADIUS", "9", "KM"]
        let kinds: [(write: [String], read: [String], expected: [String])] = [
            (["SET", tag], ["GET"], [tag]), (["SETBIT", "70", "1"], ["BITCOUNT"], ["1"]),
            (["HSET", "g", tag, "f", "2"], ["HGETALL"], ["g", tag, "f", "2"]), (["SADD", tag, "m"], ["SMEMBERS"], [tag, "m"]),
            (["ZADD", "1.5", tag], ["ZRANGE", "0", "-1", "WITHSCORES"], [tag, "1.5"]),
            (["RPUSH", tag, "e"], ["LRANGE", "0", "-1"], [tag, "e"]),
            (["XADD", "7-1", "f", tag], ["XRANGE", "-", "+"], ["7-1", "f", tag]), (["PFADD", "one", "two"], ["PFCOUNT"], ["2"]),
            // A search of two members runs as a procedure.
            (["GEOADD", "10", "50", tag], search, [tag]), (["GEOADD", "10", "50", tag, "10.01", "50", "m"], search, [tag, "m"]),
        ]
        let kind = program.random.pick(kinds)
        attempted.insert("\(database) \(key)")
        let request = Request([kind.write[0], key] + kind.write.dropFirst(), space.run.way(program))
        guard try ClientConnection(program, database: database).send(request).isDone else { return }
        let isOrdered = kind.read != search
        let value = Value(key: key, database: database, read: kind.read, expected: kind.expected, isOrdered: isOrdered)
        if kind.write[0] == "SETBIT", try !moveBit(of: value, program) { return }
        values.append(value)
    }

    /// Moves a bitmap's only bit around, so far that the string is stored in pages. Returns false if the bit's position is unknown.
    private func moveBit(of value: Value, _ program: Program) throws -> Bool {
        let length = StringValue.pagedBytesMin
        guard min(program.simulation.cluster.settings.valueBytesMax, program.simulation.limits.gateway.commandBytesMax) > 4 * length else {
            return true
        }
        let connection = ClientConnection(program, database: value.database)
        var position = 70
        for next in [8 * length] + (0..<4).map({ _ in program.random.below(9 * length) }) {
            let command = ["BITFIELD", value.key, "SET", "u1", "\(position)", "0", "SET", "u1", "\(next)", "1"]
            let response = try connection.send(Request(command, space.run.way(program)))
            guard response.isDone else { return false }
            try program.expect(response.value.words == ["1", "0"], "reachability: \(command) is answered \(response.value.words)")
            position = next
        }
        return true
    }

    /// The database and the name of each key that may exist.
    private var attempted: Set<String> = []

    private func copy(_ value: Value, _ program: Program, _ connection: ClientConnection) throws {
        let key = value.key.prefix(2) + space.run.newTag("copy")
        let spare = value.key.prefix(2) + space.run.newTag("spare")
        let copy = Value(key: String(key), database: value.database, read: value.read, expected: value.expected, isOrdered: value.isOrdered)
        attempted.insert("\(copy.database) \(copy.key)")
        let commands = [["COPY", value.key, String(spare)], ["RENAME", String(spare), copy.key]]
        var request = Request(space.run.way(program, commandCount: 2), keys: [value.key], commands)
        if program.random.isTrue(perMille: 500) {
            guard case .bulk(let dump) = try connection.send(Request(["DUMP", value.key])).value else { return }
            request = Request(["RESTORE", copy.key, "0", Request.payloadWord], space.run.way(program))
            request.payload = dump
        }
        if try connection.send(request).isDone { values.append(copy) }
    }

    private func list(database: Int, _ program: Program, _ connection: ClientConnection) throws {
        let expected = values.filter { $0.database == database }.map(\.key)
        var found = Set<String>()
        var cursor = "0"
        let usesScan = program.random.isTrue(perMille: 600)
        repeat {
            let response = try connection.send(Request(keyless: usesScan ? ["SCAN", cursor, "COUNT", "25"] : ["KEYS", "*"]))
            guard response.isDone else { return }
            cursor = usesScan ? response.value.words.first ?? "0" : "0"
            found.formUnion(response.value.words)
        } while cursor != "0"
        // A cursor is valid only at the node that returned it.
        guard connection.number == 1, let key = expected.first(where: { !found.contains($0) }) else { return }
        try program.fail(
            "listing: \(key) was there all the time, and \(usesScan ? "SCAN" : "KEYS") at \(connection.node?.description.name ?? "") lacks it"
        )
    }

    private func check(_ response: Response, _ value: Value, _ program: Program) throws {
        guard response.isDone else { return }
        try program.expect(
            value.isOrdered ? response.value.words == value.expected : response.value.words.sorted() == value.expected.sorted(),
            "reachability: \(value.key) of database \(value.database) was written as \(value.expected), and is read as \(response.value.words)"
        )
    }

    override func audit(_ program: Program, at node: SimulatedNode) throws {
        for database in Set(Self.databases).sorted() {
            let connection = ClientConnection(program, database: database, at: node)
            for value in values where value.database == database {
                try check(connection.insist(Request(value.readCommand)), value, program)
            }
            try list(database: database, program, connection)
        }
        let connection = ClientConnection(program, at: node)
        for family in 0..<space.run.plan.familyCount {
            try connection.insist(Request(["SET", space.key("last", family: family), "1"], .script))
        }
    }
}
