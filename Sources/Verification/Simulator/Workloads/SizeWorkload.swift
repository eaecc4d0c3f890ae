import DecreeGateway
import DecreeRESP
import DecreeSharding
import DecreeVirtualWorld

/// Sends keys, values, commands, transactions and libraries near their limits, which the run has scaled down. A request within a limit
/// succeeds, and a request beyond it is refused whole. `ShardProcess` checks that no accepted request becomes an entry that a message can't
/// carry. The other workloads find a shard that has stopped.
final class SizeWorkload: NodeWorkload {
    private var settings: ClusterSettings { space.run.simulation.cluster.settings }
    private var commandBytesMax: Int { space.run.simulation.limits.gateway.commandBytesMax }

    override func start() {
        space.repeating { [self] program, connection in
            switch program.random.below(10) {
            case 0, 1: try sendKey(program, connection)
            case 2: try sendValue(program, connection)
            case 3, 4: try sendManyCommands(program, connection)
            case 5: try sendLargeCommand(program, connection)
            case 6: try sendDumps(program, connection)
            case 7: try popMuch(program, connection)
            case 8: try readGroupInScript(program, connection)
            default: try sendLibrary(program, connection)
            }
            try program.sleep(milliseconds: 100...500)
        }
    }

    /// Sends a request, which must fail if `isWithin` is false. `isWithin` is nil if only the encoded size decides.
    private func send(_ request: Request, isWithin: Bool?, _ program: Program, _ connection: ClientConnection) throws -> Response {
        var request = isWithin == true ? request : request.expecting("limit", "bytes")
        request.features = [.sizeLimit]
        let response = try connection.send(request)
        try program.expect(
            isWithin != false || !response.isDone, "limits: \(request.way) \(request.commands[0][0]) is too large, and succeeds")
        return response
    }

    private func padded(_ text: String, to count: Int) -> String { text + String(repeating: ".", count: max(0, count - text.utf8.count)) }

    private func sendKey(_ program: Program, _ connection: ClientConnection) throws {
        let excess = program.random.pick([-1, 0, 0, 1, 70_000])
        let key = padded(space.key("key"), to: settings.keyBytesMax + excess)
        let request = Request(space.run.way(program, commandCount: 2), keys: [key], [["SET", key, "1"], ["GETDEL", key]])
        let response = try send(request, isWithin: excess <= 0, program, connection)
        try program.expect(!response.isDone || response.values[1].text == "1", "limits: a key of \(key.utf8.count) bytes loses its value")
    }

    private func sendValue(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("value")
        let excess = program.random.pick([-1, 0, 1])
        let value = padded(key, to: settings.valueBytesMax + excess)
        let (write, take) = program.random.pick([("SET", "GETDEL"), ("RPUSH", "LPOP"), ("SADD", "SPOP")])
        guard try send(Request([write, key, value], space.run.way(program)), isWithin: excess <= 0, program, connection).isDone else {
            return
        }
        let response = try connection.send(Request([take, key]))
        try program.expect(
            !response.isDone || response.value.text == value, "limits: \(key) does not have its value of \(value.utf8.count) bytes")
    }

    /// Sends a transaction of many short commands, which grow most when they are encoded.
    private func sendManyCommands(_ program: Program, _ connection: ClientConnection) throws {
        let key = ClusterPlan.letter(space.family) + space.run.newTag("")
        let (command, length) = program.random.pick([(["XADD", key, "*", "a", "1"], "XLEN"), (["RPUSH", key, "1"], "LLEN")])
        let count = commandBytesMax / command.reduce(0) { $0 + $1.utf8.count + 3 } * program.random.pick([30, 60, 90, 99, 140]) / 100
        try sendWhole(
            Request(.transaction, keys: [key], Array(repeating: command, count: count)), [length, key], count, program, connection)
    }

    private func sendLargeCommand(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("large")
        let element = padded("", to: 500)
        let count = commandBytesMax / 500 + program.random.pick([-8, -1, 0, 1, 40])
        let request = Request(["RPUSH", key] + Array(repeating: element, count: count), space.run.way(program))
        try sendWhole(request, ["LLEN", key], count, program, connection)
    }

    /// Sends a transaction of many `RESTORE`s. A dump is shorter than the elements that it expands to.
    private func sendDumps(_ program: Program, _ connection: ClientConnection) throws {
        let source = space.newKey("source")
        let key = space.newKey("restored")
        let count = 60
        let commands = [["ZADD", source] + (0..<count).flatMap { ["\($0)", "\($0)"] }, ["DUMP", source], ["DEL", source]]
        guard case .bulk(let dump)? = try connection.send(Request(.transaction, keys: [source], commands)).values.dropFirst().first else {
            return
        }
        let copies = commandBytesMax / (dump.count + 60) * program.random.pick([20, 50, 95]) / 100
        var request = Request(
            .transaction, keys: [key], Array(repeating: ["RESTORE", key, "0", Request.payloadWord, "REplace"], count: copies))
        request.payload = dump
        try sendWhole(request, ["ZCARD", key], count, program, connection)
    }

    /// Checks that a pop whose reply is too large for a message leaves the elements in place.
    private func popMuch(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("popped")
        let element = padded("", to: settings.valueBytesMax)
        let count = 2 * commandBytesMax / settings.valueBytesMax + program.random.pick([-2, 1])
        let pushes = try connection.send(Array(repeating: Request(["RPUSH", key, element]), count: count))
        let pop = try send(Request(["LPOP", key, "\(count)"]).expecting("more than one node sends"), isWithin: nil, program, connection)
        let left = try connection.send(Request(.transaction, keys: [key], [["LLEN", key], ["DEL", key]]))
        guard pushes.allSatisfy(\.isDone), pop.fate != .unknown, let length = left.value.number else { return }
        try program.expect(
            pop.value.items.count + length == count,
            "limits: of \(count) elements, a pop gives \(pop.value.items.count) and leaves \(length)")
    }

    /// A script may read more than a reply to its client's node could carry. Checks that its entry marks exactly the stream entries that it
    /// read as pending.
    private func readGroupInScript(_ program: Program, _ connection: ClientConnection) throws {
        let key = space.newKey("stream")
        let value = padded("", to: settings.valueBytesMax)
        let additions = Array(repeating: Request(["XADD", key, "*", "f", value]), count: commandBytesMax / settings.valueBytesMax + 2)
        let creation = Request(.plain, keys: [key], [["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"]])
        guard try connection.send([creation] + additions).allSatisfy(\.isDone) else { return }
        let source = "return #redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', KEYS[1], '>')[1][2]"
        guard let seen = try connection.send(Request(script: source, keys: [key], features: [.stream, .sizeLimit])).value.number,
            let pending = try connection.send(Request(.transaction, keys: [key], [["XPENDING", key, "g"], ["DEL", key]])).value.items.first
        else { return }
        try program.expect(pending.number == seen, "limits: a script has read \(seen) entries of \(key), and \(pending.words) are pending")
    }

    /// Sends the request, checks that it created all `count` elements or none, and deletes them.
    private func sendWhole(_ request: Request, _ length: [String], _ count: Int, _ program: Program, _ connection: ClientConnection) throws
    {
        let fate = try send(request, isWithin: nil, program, connection).fate
        let possible = fate == .done ? [count] : fate == .refused ? [0] : [0, count]
        guard let found = try connection.send(Request(.transaction, keys: [length[1]], [length, ["DEL", length[1]]])).value.number else {
            return
        }
        try program.expect(possible.contains(found), "limits: a request for \(count) elements is \(fate), and \(length[1]) has \(found)")
    }

    private func sendLibrary(_ program: Program, _ connection: ClientConnection) throws {
        let percent = program.random.pick([40, 95, 105, 250])
        let source = padded(
            "#!lua name=large\nredis.register_function('large', function() return 1 end)\n-- ", to: commandBytesMax * percent / 100)
        _ = try send(Request(keyless: ["FUNCTION", "LOAD", "REplace", source]), isWithin: percent < 50 ? true : nil, program, connection)
    }
}
