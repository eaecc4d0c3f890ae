import KeyValue
import NIOCore
import Paxos
import Replica
import Routing
import Sharding
import Synchronization

/// Carries out one procedure on the rows that its shard has. What it changes stays here until the log has it.
final class ProcedureRun {
    private let procedure: Procedure
    private let time: UInt64
    /// First those of the shard, then those that other shards may get from it.
    private let keys: [KeyRange]
    private let source: WaitedRows
    let engine: ScriptEngine
    private let machine: ScriptMachine
    private let stateMachine: StateMachine

    private let found: FoundRows
    private var rows: StagedRows<FoundRows>
    private var mutations: [Mutation] = []
    private var publications: [Publication] = []
    /// The approximate size of `mutations` and `publications`.
    private var effectByteCount: Int = 0
    private var deletesAll = false
    private var isUnavailable = false

    /// Of the script that is running.
    private var isReadOnly = false
    /// What a script has selected.
    private var database = Database.first
    private var wasDenied = false
    private let endsAt: NIODeadline
    private let killCount: Int
    /// Why the procedure has ended before it was through.
    private var stopReason: String?

    init(_ procedure: Procedure, at time: UInt64, keys: [KeyRange], rows: WaitedRows, engine: ScriptEngine, machine: ScriptMachine) {
        self.procedure = procedure
        self.time = time
        self.keys = keys
        source = rows
        self.engine = engine
        self.machine = machine
        stateMachine = StateMachine(valueBytesMax: engine.parser.settings.valueBytesMax)
        found = FoundRows(at: time, source: rows)
        self.rows = StagedRows(over: found)
        endsAt = engine.thread.now + .nanoseconds(engine.timeMax.nanoseconds)
        killCount = engine.killCount.load(ordering: .relaxed)
    }

    /// Nil if the rows could not be read.
    func result() -> ProcedureResult? {
        do {
            try found.find(procedure.keys)
            guard try areUnchanged(procedure.watched) else {
                return ended(with: procedure.replyVersion >= 3 ? "_\r\n" : "*-1\r\n")
            }
        } catch { return nil }
        let version = ProtocolVersion(rawValue: Int64(procedure.replyVersion)) ?? .resp2
        var reply = ByteBuffer()
        if procedure.isTransaction { reply.writeNumber("*", Int64(procedure.requests.count)) }
        for request in procedure.requests {
            database = procedure.database
            reply.writeBytes(CopiedArguments(request, in: database).with { carryOut($0, version: version) })
            if isUnavailable { return nil }
            try? checkMemory(reply.readableBytes)
            if let stopReason { return ended(with: "-ERR \(stopReason): nothing was written\r\n") }
        }
        let transaction = Transaction(
            conditions: procedure.watched, expected: found.expected, commands: mutations.map { .mutation($0) },
            reply: ProcedureReply(publications: publications, reply: Array(reply.readableBytesView)).bytes)
        let (byteCount, bound) = (Command.mutation(.transaction(transaction)).byteCount, engine.parser.limits.commandBytesMax)
        guard byteCount <= bound else {
            return ended(
                with:
                    "-ERR what the script reads, writes and answers takes \(byteCount) bytes, over the limit of \(bound): nothing was written\r\n"
            )
        }
        let written = rows.changedRows.map { key, row in (key, row.map { FoundRow(content: $0.content, expiresAt: $0.expiresAt) }) }
        return ProcedureResult(transaction: transaction, written: written, deletesAll: deletesAll)
    }

    private func ended(with reply: String) -> ProcedureResult {
        let reply = ProcedureReply(publications: [], reply: Array(reply.utf8)).bytes
        return ProcedureResult(
            transaction: Transaction(conditions: [], commands: [], reply: reply), written: [], deletesAll: false, isStopped: true)
    }

    private func areUnchanged(_ watched: [WatchedKey]) throws(RowsUnavailable) -> Bool {
        guard !watched.isEmpty else { return true }
        guard case .integers(let versions) = try source.answer(.modifiedSlots(keys: watched.map(\.key))), versions.count == watched.count
        else { throw RowsUnavailable() }
        return zip(watched, versions).allSatisfy { $0.isUnchanged(UInt64(clamping: $1 ?? 0)) }
    }

    // MARK: - Requests

    /// Returns the reply in RESP.
    private func carryOut(_ arguments: Arguments, version: ProtocolVersion) -> [UInt8] {
        var reply = ByteBuffer()
        do throws(RequestError) {
            guard let command = try CommandTable.command(of: arguments) else {
                throw RequestError("ERR unknown command '\(arguments.prefix(0))'")
            }
            if case .evaluate(let reference) = command.verb {
                // The client's node has put the source in place of each hash that it knows.
                guard case .source = reference else { throw .noScript }
                return try run(try Script.Call(arguments, reference), version)
            }
            if case .callFunction(let isReadOnly) = command.verb { return try callFunction(arguments, isReadOnly: isReadOnly, version) }
            try perform(command, arguments, version, &reply)
        } catch {
            reply.writeError(error.text)
        }
        return Array(reply.readableBytesView)
    }

    private func perform(
        _ command: CommandSpecification, _ arguments: Arguments, _ version: ProtocolVersion, _ reply: inout ByteBuffer
    ) throws(RequestError) {
        switch command.verb {
        case .geoSearch(let verb): return reply.write(try geoSearch(verb, arguments), as: version)
        case .hyperLogLog(let verb): return reply.write(try hyperLogLog(verb, arguments), as: version)
        default: break
        }
        var action = try engine.parser.parse(command, arguments)
        if case .blocked(let request)? = action { action = request.withoutWaiting }
        switch action {
        case .reply(let known): reply.write(known, as: version)
        case .mutation(let mutation, let form): reply.write(.outcome(try outcome(of: mutation)), in: form, as: version)
        case .query(.command(let read), let form):
            guard case .query(let query) = read else { throw .notAllowed }
            reply.write(.outcome(try outcome(of: query)), in: form, as: version)
        case .query(.scan(let cursor, let count, let pattern, _, let kind, let database), let form):
            let (next, keys) = try page(of: ListedKeys(pattern: pattern, kind: kind, database: database), after: cursor, count: count)
            reply.write(.outcome(.page(next: next, keys: keys)), in: form, as: version)
        case .query(.count(_, let database), let form):
            reply.write(.outcome(.integer(try sizes()[database] ?? 0)), in: form, as: version)
        case .query(.randomKey(_, let database), let form):
            reply.write(.outcome(.value(try randomKey(seed: engine.parser.random(), in: database))), in: form, as: version)
        case .keys(let pattern, let database): reply.write(.array(try allKeys(pattern, in: database).map { .bulk($0) }), as: version)
        case nil: reply.write(try answer(command, arguments), as: version)
        default: throw .notAllowed
        }
    }

    private func outcome(of mutation: Mutation) throws(RequestError) -> Outcome {
        let mutation = Redelivery.counted(in: mutation.withInstants(at: time), atLevel: source.featureLevel)
        try check(.mutation(mutation))
        try checkMemory(effectByteCount + Command.mutation(mutation).byteCount)
        var staged = mutation
        if case .deleteDatabase(let database) = mutation {
            // The rows that are staged here do not know which others there are.
            guard try sizes().allSatisfy({ $0.value == 0 || $0.key == database }) else {
                throw RequestError("ERR a script can't empty one database while others have keys: send FLUSHDB by itself")
            }
            staged = .deleteAll
        }
        let outcome = try reading { try stateMachine.perform(staged, slot: 0, on: &rows) }
        if staged == .deleteAll { deletesAll = true }
        if case .failed = outcome { return outcome }
        mutations.append(mutation)
        effectByteCount += Command.mutation(mutation).byteCount
        try checkMemory(outcome.byteCount)
        return outcome
    }

    private func outcome(of query: Query) throws(RequestError) -> Outcome {
        var query = query
        if case .collection(let sort) = query, sort.operation == .sort {
            query = .collection(CollectionCommand(.sort, sort.keys, numbers: sort.numbers + [1], items: sort.items))
        }
        try check(.query(query))
        let outcome = try reading { try stateMachine.answer(query, from: rows, at: time) }
        try checkMemory(outcome.byteCount)
        return outcome
    }

    /// Ends the procedure before it holds too many bytes outside of Lua, whose own limit does not count them.
    private func checkMemory(_ byteCount: Int) throws(RequestError) {
        guard byteCount > engine.memoryMax else { return }
        let reason = "the script needs more than \(engine.memoryMax >> 20) MiB of memory"
        stopReason = reason
        throw RequestError("ERR \(reason)")
    }

    /// For commands that consist of several: a failure ends them.
    func write(_ mutation: Mutation) throws(RequestError) -> Outcome { try success(try outcome(of: mutation)) }

    func answer(_ query: Query) throws(RequestError) -> Outcome { try success(try outcome(of: query)) }

    private func success(_ outcome: Outcome) throws(RequestError) -> Outcome {
        if case .failed(let failure) = outcome { throw RequestError(failure.errorText) }
        return outcome
    }

    /// Commands that concern no keys.
    private func answer(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> Reply {
        switch command.verb {
        case .ping: return arguments.count > 1 ? .bulk(arguments.copy(1)) : .simple("PONG")
        case .echo: return .bulk(arguments.copy(1))
        case .time:
            let microseconds = engine.parser.wallClockMicroseconds()
            return .array([.text(String(microseconds / 1_000_000)), .text(String(microseconds % 1_000_000))])
        case .select:
            guard let selected = Database(try arguments.number(at: 1)) else { throw .noDatabase }
            database = selected
            return .ok
        case .publish(let isSharded):
            effectByteCount += arguments[1].count + arguments[2].count
            try checkMemory(effectByteCount)
            publications.append(Publication(channel: arguments.copy(1), payload: arguments.copy(2), isSharded: isSharded))
            // Who gets it is known only once the log has the script's effects.
            return .integer(0)
        default: throw .notAllowed
        }
    }

    private func check(_ command: Command) throws(RequestError) {
        let named = command.keys.all
        func isHere(_ key: [UInt8]) -> Bool { keys.contains { $0.contains(key) } }
        guard named.isEmpty ? engine.shardCount.load(ordering: .relaxed) == 1 : named.allSatisfy(isHere) else {
            let which = named.first { !isHere($0) }.map { KeyText.quoted(Database.name(of: $0)) } ?? "a command for all keys"
            throw RequestError("CROSSSHARD the script runs in the shard of its keys, \(keys[0].text), and can't use \(which)")
        }
    }

    private func reading<Value>(_ body: () throws -> Value) throws(RequestError) -> Value {
        do { return try body() } catch {
            isUnavailable = true
            throw RequestError("UNAVAILABLE the rows can't be read now")
        }
    }

    /// Answers from the table, without what has been changed here.
    private func answerOfAll(_ query: Query) throws(RequestError) -> Outcome {
        try check(.query(query))
        return try reading { try source.answer(query) }
    }

    /// How many keys each database has.
    private func sizes() throws(RequestError) -> [Database: Int64] {
        guard case .integers(let stored) = try answerOfAll(.databaseSizes) else { throw .notAllowed }
        var sizes: [Database: Int64] = [:]
        for (number, size) in stored.enumerated() {
            guard let database = Database(Int64(number)) else { break }
            sizes[database] = max(0, (rows.isAnew ? 0 : size ?? 0) + rows.added(to: database))
        }
        return sizes
    }

    private func page(of listed: ListedKeys, after cursor: UInt64, count: Int) throws(RequestError) -> (next: UInt64, keys: [[UInt8]]) {
        let scan = Query.scan(after: cursor, count: count, pattern: listed.pattern, kind: listed.kind, in: listed.database)
        guard case .page(let next, let stored) = rows.isAnew ? .page(next: 0, keys: []) : try answerOfAll(scan) else { throw .notAllowed }
        return (next, try reading { try listed.page(stored, isLast: next == 0, in: rows, over: found) })
    }

    /// Stops at the first page that brings the keys to `enough`.
    private func allKeys(_ pattern: [UInt8]?, in database: Database, enough: Int = .max) throws(RequestError) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        var next: UInt64 = 0
        repeat {
            let page = try page(of: ListedKeys(pattern: pattern, kind: nil, database: database), after: next, count: 1000)
            keys += page.keys
            next = page.next
            guard keys.count <= engine.parser.limits.keysReplyMax else { throw RequestError("ERR too many keys: use SCAN") }
        } while next != 0 && keys.count < enough && !shouldStop
        return keys
    }

    /// The table draws among its own keys. If that one is gone, or there is none, one of the first that are left is taken.
    private func randomKey(seed: UInt64, in database: Database) throws(RequestError) -> [UInt8]? {
        if case .value(let name?) = try answerOfAll(.randomKey(seed: seed, in: database)),
            try reading({ try rows.state(of: database.stored(name)) }) != nil
        {
            return name
        }
        let left = try allKeys(nil, in: database, enough: 1)
        return left.isEmpty ? nil : left[Int(seed % UInt64(left.count))]
    }

    // MARK: - Scripts

    private func run(_ call: Script.Call, _ version: ProtocolVersion) throws(RequestError) -> [UInt8] {
        let script = try Script(checking: call.source)
        isReadOnly = call.isReadOnly || script.isReadOnly
        return reply(
            machine.run(
                script.body, hash: SHA1.hexadecimal(call.source), keys: call.keys, arguments: call.arguments, version: version, for: self))
    }

    /// `FCALL function count key … argument …`
    private func callFunction(_ arguments: Arguments, isReadOnly wantsReadOnly: Bool, _ version: ProtocolVersion) throws(RequestError)
        -> [UInt8]
    {
        let call = try Script.Call(function: arguments)
        let name = String(decoding: call.source, as: UTF8.self).lowercased()
        guard case .values(let libraries) = try reading({ try source.answer(.libraries) }) else { throw .notAllowed }
        for library in libraries.lazy.compactMap({ $0.flatMap { try? FunctionLibrary(bytes: $0) } }) {
            guard let function = library.functions.first(where: { String(decoding: $0.name, as: UTF8.self).lowercased() == name }) else {
                continue
            }
            guard !wantsReadOnly || function.isReadOnly else {
                throw RequestError("ERR Can not execute a script with write flag using *_ro command.")
            }
            isReadOnly = function.isReadOnly
            return reply(
                machine.call(
                    call.source, of: Script(library.source).body, hash: SHA1.hexadecimal(library.source), keys: call.keys,
                    arguments: call.arguments, version: version, for: self))
        }
        throw RequestError("ERR Function not found")
    }

    private func reply(_ end: ScriptMachine.End) -> [UInt8] {
        switch end {
        case .reply(let reply): return reply
        case .stopped: return []
        case .outOfMemory:
            stopReason = "the script needs more than \(engine.memoryMax >> 20) MiB of memory"
            return []
        }
    }
}

extension ProcedureRun: ScriptCaller {
    var shouldStop: Bool {
        guard stopReason == nil, !isUnavailable else { return true }
        if engine.killCount.load(ordering: .relaxed) != killCount {
            stopReason = "Error running script: Script killed by user with SCRIPT KILL"
        } else if engine.thread.now > endsAt {
            stopReason = "the script has run for \(Int(engine.timeMax.milliseconds)) ms, half of request-timeout"
        }
        return stopReason != nil
    }

    func call(_ arguments: [[UInt8]], version: ProtocolVersion) -> [UInt8] {
        CopiedArguments(arguments, in: database).with { arguments in
            var reply = ByteBuffer()
            do throws(RequestError) { try call(arguments, version, &reply) } catch { reply.writeError(error.text) }
            return Array(reply.readableBytesView)
        }
    }

    private func call(_ arguments: Arguments, _ version: ProtocolVersion, _ reply: inout ByteBuffer) throws(RequestError) {
        guard let command = CommandTable.find(arguments[0]) else { throw RequestError("ERR Unknown Redis command called from script") }
        guard command.takes(arguments.count) else { throw RequestError("ERR Wrong number of args calling Redis command from script") }
        let named = try CommandTable.command(of: arguments) ?? command
        guard !named.flags.contains(.noscript) else { throw .notAllowed }
        guard !isReadOnly || !named.flags.contains(.write) else {
            throw RequestError("ERR Write commands are not allowed from read-only scripts.")
        }
        if let user = procedure.user { try checkRights(of: String(decoding: user, as: UTF8.self), named, arguments) }
        try perform(named, arguments, version, &reply)
    }

    /// A script can do no more than the client that runs it. This node's users may not be up to date, so an unknown one has no rights.
    private func checkRights(of name: String, _ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) {
        guard let user = engine.user(named: name) else { throw Rights.Denial.command(command.name).error(for: name) }
        guard let denial = user.denial(of: command, arguments) else { return }
        // A script can catch the error and try again without end.
        if !wasDenied { engine.denied(ScriptEngine.Denial(right: denial, user: name)) }
        wasDenied = true
        throw denial.error(for: name)
    }

    func mayCall(_ arguments: [[UInt8]]) -> CallRight {
        CopiedArguments(arguments, in: database).with { arguments in
            guard CommandTable.find(arguments[0]) != nil else { return .unknownCommand }
            guard let command = try? CommandTable.command(of: arguments) else { return .wrongArguments }
            guard let name = procedure.user else { return .granted }
            guard let user = engine.user(named: String(decoding: name, as: UTF8.self)) else { return .denied }
            return user.denial(of: command, arguments) == nil ? .granted : .denied
        }
    }

    func log(level: Int, _ text: String) { engine.log("script: \(text)") }
}

extension RequestError {
    fileprivate static let notAllowed = RequestError("ERR This Redis command is not allowed from script")
}
