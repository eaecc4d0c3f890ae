import DecreeCommands
import DecreeHashing
import DecreePaxos
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore
import Synchronization

/// Runs one procedure on its shard's rows. Its changes are only staged here, and take effect through the log.
final class ProcedureRun {
    private let procedure: Procedure
    private var time: UInt64 { rows.time }
    private var budget: AnswerBudget { AnswerBudget(byteCount: engine.memoryBytesMax) }
    /// The shard's own key range, followed by the ranges that may move from it to other shards. Nil for a cross-shard run.
    private let keys: [KeyRange]?
    private let source: RowSource
    let engine: ScriptEngine
    private let machine: ScriptMachine

    /// The scripts that the client's node sent with the procedure, by their hashes.
    private lazy var sources: [Bytes: Procedure.Source] = Dictionary(procedure.sources.map { ($0.hash, $0) }) { first, _ in first }

    private let readSet: ProcedureReadSet
    private var rows: StagedRows
    private var writes: [Command] = []
    private var answer = ProcedureReply()
    /// The keys read so far. Recorded only for a client that uses key tracking.
    private var readKeys: Set<Key> = []
    /// The approximate size of `writes` and of the publications.
    private var effectByteCount: Int = 0
    private var hasFlushedAllKeys = false
    /// For each database that a cross-shard run emptied with `FLUSHDB`, how many keys the run had added to it before that flush.
    private var keysAddedBeforeFlush: [Database: Int64] = [:]
    private var areRowsUnavailable = false

    private var isReadOnly = false
    /// The database that the transaction or script has selected.
    private var database = Database.first
    private var hasHadACLDenial = false
    private let startedAt: NIODeadline
    private var chargedSteps: Int = 0
    private var scanPageSizer = ScanPageSizer()
    /// The run's elapsed time when it was first found to be a dry run (`FetchedRows.isDryRun`).
    private var elapsedAtDryRunStart: TimeAmount?
    /// The node's number of `SCRIPT KILL` calls when this run was submitted. Any later call ends the run, even while it waits for a thread.
    private let killCount: Int
    private var stopReason: String?
    private var needsOtherShard: Bool = false

    /// The assumed maximum size of one row in the read set, without its key. Collections have the longest rows there.
    private static let expectedRowBytesMax: Int = 512
    /// Limits the `MONITOR` output of one procedure, because that output is stored in the log with the reply.
    private static let monitorBytesMax = 64 << 10
    // The steps charged for each request. A step is about one Lua instruction.
    private static let stepsPerRequest: Int = 300
    /// The steps charged for a read whose cost may grow faster than the rows it reads. It exceeds a script's budget on the event loop.
    private static let costlyReadSteps: Int = 6000
    private static let inputBytesPerStep: Int = 16
    /// The bounds on the assumed duration of a Lua step. Elapsed time is converted to steps and charged too, since step counts understate
    /// some costs. A step is assumed to take as long as a clock read, so that a slowdown by an emulator or a profiler does not use up the
    /// budget.
    private static let nanosecondsPerStep: ClosedRange<Int64> = 25...2500
    /// The time limit of a dry run, which treats keys that were not fetched as absent. That wrong answer may make a script loop for ever.
    private static let dryRunTimeMax: TimeAmount = .milliseconds(250)

    init(
        _ procedure: Procedure, at time: UInt64, keys: [KeyRange]?, rows: RowSource, killCalls: Int, engine: ScriptEngine,
        machine: ScriptMachine
    ) {
        self.procedure = procedure
        self.keys = keys
        source = rows
        self.engine = engine
        self.machine = machine
        readSet = ProcedureReadSet(at: time, source: rows)
        self.rows = StagedRows(over: readSet)
        startedAt = engine.thread.now
        killCount = killCalls
    }

    /// Runs the procedure. Returns nil if the rows could not be read.
    func result() -> ProcedureResult? {
        do {
            try source.budgeted?.chargeLuaSteps(Self.stepsPerRequest)
            try readSet.loadRows(procedure.keys)
            guard try source.areUnchanged(procedure.watched) else {
                return interruptedResult(with: procedure.replyVersion >= 3 ? "_\r\n" : "*-1\r\n")
            }
        } catch { return nil }
        let version = ProtocolVersion(rawValue: Int64(procedure.replyVersion)) ?? .resp2
        var reply = procedure.isTransaction ? Bytes("*\(procedure.requests.count)\r\n".utf8) : []
        database = procedure.database
        for (index, request) in procedure.requests.enumerated() {
            let own = request.with { executeRequest($0, version: version) }.bytes(as: version)
            if reply.isEmpty { reply = own } else { reply += own }
            if procedure.isTransaction, procedure.notes.contains(.run) {
                answer.publishingRequestIndexes += repeatElement(
                    index, count: answer.publications.count - answer.publishingRequestIndexes.count)
            }
            // Don't check the time limit after the last request.
            if index + 1 < procedure.requests.count { _ = shouldStop(after: Self.stepsPerRequest) }
            if areRowsUnavailable { return nil }
            if needsOtherShard { return ProcedureResult(transaction: Self.effects(answering: Procedure.needsOtherShardReply)) }
            try? enforceMemoryLimit(reply.count)
            if let stopReason { return abortedResult(because: stopReason) }
        }
        let elapsed = engine.thread.now - startedAt
        if writes.isEmpty {
            source.budgeted?.chargeLuaStepsWithoutFailing(stepsToCharge(0, after: elapsed))
        } else {
            guard tryChargeSteps(0, after: elapsed) else { return nil }
        }
        // A script could itself return the internal "needs another shard" error. Change one byte of it, or the client's node would rerun
        // the script.
        if reply == Procedure.needsOtherShardReply { reply[reply.count - 3] = UInt8(ascii: ".") }
        return result(answering: reply)
    }

    private func result(answering reply: Bytes) -> ProcedureResult {
        let isBudgeted = source.budgeted != nil
        answer.reads = procedure.tracker.map { ProcedureReply.TrackedReads(tracker: $0, keys: readKeys.sorted { $0.precedes($1) }) }
        answer.couldBeRead = isBudgeted && writes.isEmpty && procedure.notes.contains(.run)
        answer.reply = reply
        let effects = Transaction(conditions: procedure.watched, commands: writes, reply: answer.bytes)
        let result = ProcedureResult(
            transaction: effects, readSet: (readSet.keysAndRows, source.featureLevel),
            writtenRows: isBudgeted || hasFlushedAllKeys ? [] : rows.changedRows,
            stagedChanges: isBudgeted && !writes.isEmpty ? rows.changes : nil)
        let bound = engine.parser.commandBytesMax
        // Estimate first, since the exact size requires hashing long values.
        let roughCount = readSet.keysAndRows.reduce(Command.mutation(.transaction(effects)).byteCount) {
            $0 + $1.key.count + Self.expectedRowBytesMax
        }
        let byteCount = roughCount <= bound ? roughCount : Command.mutation(.transaction(result.transactionWithReadChecks)).byteCount
        guard byteCount > bound else { return result }
        return abortedResult(because: "what the script reads, writes and answers takes \(byteCount) bytes, over the limit of \(bound)")
    }

    /// Runs the procedure across shards, and returns its reply and the row writes for the shards. Returns nil if rows could not be read.
    func crossShardResult() -> CrossShardResult? {
        guard let effects = result()?.writesAndReply,
            let writes = effects.writes.isEmpty ? [] : try? rows.effects(of: effects.writes, over: readSet)
        else { return nil }
        return CrossShardResult(outcome: .value(effects.reply), writes: writes)
    }

    /// Charges Lua steps to the run's budget, if it has one. Returns false if the budget is used up.
    private func tryChargeSteps(_ steps: Int, after elapsed: TimeAmount) -> Bool {
        let due = stepsToCharge(steps, after: elapsed)
        chargedSteps += due
        do { try source.budgeted?.chargeLuaSteps(due) } catch { areRowsUnavailable = true }
        return !areRowsUnavailable
    }

    private func stepsToCharge(_ steps: Int, after elapsed: TimeAmount) -> Int {
        let bounds = Self.nanosecondsPerStep
        guard elapsed.nanoseconds / bounds.lowerBound > chargedSteps + steps else { return steps }
        let stepTime = min(max(engine.thread.clockReadTime.nanoseconds, bounds.lowerBound), bounds.upperBound)
        return max(steps, Int(elapsed.nanoseconds / stepTime) - chargedSteps)
    }

    private func abortedResult(because reason: String) -> ProcedureResult {
        interruptedResult(with: "-ERR \(reason): nothing was written\r\n")
    }

    private func interruptedResult(with reply: String) -> ProcedureResult {
        ProcedureResult(transaction: Self.effects(answering: Bytes(reply.utf8)), wasInterrupted: true)
    }

    private static func effects(answering reply: Bytes) -> Transaction {
        Transaction(conditions: [], commands: [], reply: ProcedureReply(reply: reply).bytes)
    }

    // MARK: - Requests

    private func executeRequest(_ arguments: Arguments, version: ProtocolVersion) -> Reply {
        do throws(RequestError) {
            guard let (_, role) = try engine.commands.command(of: arguments) else {
                throw RequestError("ERR unknown command '\(arguments.prefix(0))'")
            }
            if case .select? = role { return try perform(role, arguments, version) }
            // A script's `SELECT` lasts only until that script ends.
            let selected = database
            defer { database = selected }
            return try perform(role, arguments, version)
        } catch {
            return .error(error.text)
        }
    }

    private func perform(_ role: ScriptCallKind?, _ arguments: Arguments, _ version: ProtocolVersion) throws(RequestError) -> Reply {
        switch role {
        case nil: throw .notAllowedInScript
        case .data(let data): return try perform(try engine.parser.parse(data, arguments, in: database))
        case .reply(let make): return make(arguments, engine.parser)
        case .answeredByNode: return engine.commands.reply(to: arguments)
        case .callFunction(let isReadOnly): return try callFunction(arguments, isReadOnly: isReadOnly, version)
        case .evaluate(let reference): return try run(try Script.Call(arguments, reference), reference, version)
        case .select:
            database = try Database(selectedBy: arguments)
            return .ok
        case .publish(let isSharded):
            effectByteCount += arguments[1].count + arguments[2].count
            try enforceMemoryLimit(effectByteCount)
            let publication = try Publication(request: arguments, isSharded: isSharded)
            answer.publications.append(publication)
            // This node's own subscriber count is safe to return: only the script's effects are logged, so no other replica recomputes the
            // count.
            return .integer(Int64(engine.commands.receiverCount(of: publication)))
        }
    }

    private func perform(_ parsed: ParsedCommand) throws(RequestError) -> Reply {
        switch parsed {
        case .get(let key): return ReplyForm.value.reply(to: try outcome(of: .get(key: key)))
        case .read(let read, let form): return form.reply(to: try outcome(of: .read(read.scriptVariant)))
        case .write(let write, let form): return form.reply(to: try outcome(of: withoutAbsentKeys(write)))
        case .blocking(let command, _): return try perform(command)
        case .keyspace(.scan(let cursor, let count, let pattern, let kind), let database, let form):
            let listed = ScriptScanAdjuster(pattern: pattern, kind: kind, database: database)
            let (next, keys) = try page(of: listed, after: cursor, count: scanPageSizer.pageSize(at: cursor, asked: count))
            scanPageSizer.recordPage(matchCount: keys.count, next: next)
            return form.reply(to: .page(next: next, keys: keys))
        case .keyspace(.keys(let pattern), let database, _): return .strings(try allKeys(pattern, in: database))
        case .keyspace(.count, let database, _): return .integer(try keyCounts()[database] ?? 0)
        case .keyspace(.randomKey, let database, _): return .string(try randomKey(seed: engine.parser.random(), in: database))
        case .reply(let reply): return reply
        }
    }

    /// Removes absent keys from a `DEL`, because a long log entry slows every replica down. Job queues delete several keys per job, most of
    /// which do not exist. This is safe: when the entry is applied, the read set verifies that those keys are still absent.
    private func withoutAbsentKeys(_ write: AnyWrite) throws(RequestError) -> AnyWrite {
        guard source.view != nil, let deletion = write.operation as? DeleteKeys else { return write }
        try prepareKeyAccess(.mutation(.write(write)))
        let present = try withRowAccess { try deletion.keys.filter { try rows.state(of: $0) != nil } }
        return present.isEmpty ? write : DeleteKeys(keys: present).typeErased
    }

    private func outcome(of write: AnyWrite) throws(RequestError) -> Outcome {
        try prepareKeyAccess(.mutation(.write(write)))
        let write = LegacyWriteFixes.applied(to: write.hasTTL ? write.operation.withAbsoluteExpiry(at: time).typeErased : write)
        let command: Command = .mutation(.write(write))
        if let asComputedWrite = write.operation.asComputedWrite { return try outcome(ofEffects: asComputedWrite) }
        // A cross-shard run needs no level check, since it logs only the resulting rows.
        guard keys == nil || write.code.level <= source.featureLevel else {
            throw featureLevelError(below: FeatureLevel(rawValue: write.code.level))
        }
        let byteCount = command.byteCount
        try enforceMemoryLimit(effectByteCount + byteCount)
        var staged = write
        if write.isFlush, let database = (write.operation as? Flush)?.database {
            // Staged rows can't list one database's keys. So if all other databases are empty, stage a `FLUSHALL` instead. A cross-shard
            // run can't do that: its effects are derived from the staged rows, which would lose its deletions in other databases.
            guard try keyCounts().allSatisfy({ $0.value == 0 || $0.key == database }), keys != nil else {
                return try flushOneDatabase(database)
            }
            staged = Flush(database: nil).typeErased
        }
        // A cross-shard run can use the newest rules, since it logs rows instead of commands. Each shard then stores what its feature level
        // supports.
        let rules = keys == nil ? .newest : EntryRules(level: source.featureLevel)
        let outcome = try withRowAccess { try engine.interpreter.perform(staged, slot: 0, on: &rows, rules: rules, budget: budget) }
        if write.isFlush {
            hasFlushedAllKeys = true
            keysAddedBeforeFlush = [:]
        }
        if case .failed = outcome { return outcome }
        try enforceMemoryLimit(outcome.byteCount)
        // Do not log a conditional write whose condition failed. It has only read its key, but would be recorded as the key's last write.
        if case .set(isApplied: false, previous: _) = outcome { return outcome }
        if writes.isEmpty { writes.reserveCapacity(8) }
        writes.append(command)
        effectByteCount += byteCount
        return outcome
    }

    /// Returns the error for a command that needs a higher feature level. If the script has already written or published, the code is
    /// `ERR`, because `UNAVAILABLE` would make the client resend the script and repeat those effects.
    private func featureLevelError(below level: FeatureLevel) -> RequestError {
        let failure = ServiceFailure.featureLevelNotReached(level)
        let hasEffects = !writes.isEmpty || !answer.publications.isEmpty
        return RequestError(hasEffects ? "ERR \(failure.codeAndText.text)" : failure.errorText)
    }

    /// Runs `FLUSHDB` while other databases still have keys. Only a cross-shard run may do this, since its locks make later scripts wait. A
    /// single-shard run takes no locks: the leader would run later scripts on staged rows in which the flushed keys are still visible.
    private func flushOneDatabase(_ database: Database) throws(RequestError) -> Outcome {
        guard keys == nil else {
            throw RequestError("ERR a script can't empty one database while others have keys: send FLUSHDB by itself")
        }
        try withRowAccess { try readSet.flush(database, on: &rows) }
        keysAddedBeforeFlush[database] = rows.keyCountChange(in: database)
        writes.append(.mutation(.write(Flush(database: database))))
        return .done
    }

    /// Executes a `ComputedWrite`, and logs the simple writes that store its result, so that an entry's size bounds the time to apply it. A
    /// short `PFADD` is logged itself instead, since its result takes up to 12 KiB.
    private func outcome(ofEffects write: any ComputedWrite) throws(RequestError) -> Outcome {
        let (result, effects): (Outcome, [any WriteOperation]) = try withRowAccess {
            do { return try write.effects(on: rows, in: engine.interpreter.context(now: time)) } catch is WrongKind {
                return (.failed(.wrongKind), [])
            }
        }
        let before: (count: Int, byteCount: Int) = (writes.count, effectByteCount)
        for effect in effects { if case .failed(let failure) = try outcome(of: effect.typeErased) { return .failed(failure) } }
        let byteCount = before.byteCount + Command.mutation(.write(write.typeErased)).byteCount
        if write.mayReplaceEffects, write.code.level <= source.featureLevel, byteCount < effectByteCount {
            writes.replaceSubrange(before.count..., with: [.mutation(.write(write.typeErased))])
            effectByteCount = byteCount
        }
        return result
    }

    private func outcome(of query: Query) throws(RequestError) -> Outcome {
        try prepareKeyAccess(.query(query))
        if procedure.tracker != nil { readKeys.formUnion(Command.query(query).keys.all) }
        if case .read(let read) = query, !read.hasLinearCost {
            try withRowAccess { try source.budgeted?.chargeLuaSteps(Self.costlyReadSteps) }
        }
        let outcome = try withRowAccess { try engine.interpreter.answer(query, from: rows, at: time, budget: budget) }
        try enforceMemoryLimit(outcome.byteCount)
        return outcome
    }

    /// Aborts the procedure if `byteCount` exceeds the memory limit. Lua's own limit does not cover memory held outside of Lua.
    private func enforceMemoryLimit(_ byteCount: Int) throws(RequestError) {
        guard byteCount > engine.memoryBytesMax else { return }
        let reason = "the script needs more than \(engine.memoryBytesMax >> 20) MiB of memory"
        stopReason = reason
        throw RequestError("ERR \(reason)")
    }

    private func prepareKeyAccess(_ command: Command) throws(RequestError) {
        guard let keys else {
            rows.time = try withRowAccess { try source.fetched?.time(for: command) } ?? time
            return try withRowAccess { try readSet.prefetchPatternKeys(of: command, on: rows, engine.interpreter) }
        }
        func isHere(_ key: [UInt8]) -> Bool { keys.contains { $0.contains(key) } }
        if case .one(let key) = command.keys, isHere(key) { return }
        let named = command.keys.all + command.patternKeys(among: keys.compactMap(\.upper))
        guard named.isEmpty ? engine.shardCount.load(ordering: .relaxed) == 1 : named.allSatisfy(isHere) else {
            needsOtherShard = true
            let which = named.first { !isHere($0) }.map { KeyText.quoted(Database.name(of: $0)) } ?? "a command for all keys"
            throw RequestError("CROSSSHARD the script runs in the shard of its keys, \(keys[0].text), and can't use \(which)")
        }
    }

    private func withRowAccess<Value>(_ body: () throws -> Value) throws(RequestError) -> Value {
        do { return try body() } catch {
            if error is AnswerTooLarge { try enforceMemoryLimit(.max) }
            areRowsUnavailable = true
            throw .unavailable
        }
    }

    /// Answers a query from the table, ignoring this run's staged changes.
    private func answerFromTable(_ query: Query) throws(RequestError) -> Outcome {
        try prepareKeyAccess(.query(query))
        return try withRowAccess { try source.answer(query) }
    }

    /// Returns the number of keys in each database.
    private func keyCounts() throws(RequestError) -> [Database: Int64] {
        guard case .integers(let stored) = try answerFromTable(.databaseSizes) else { throw .notAllowedInScript }
        var keyCounts: [Database: Int64] = [:]
        for (number, size) in stored.enumerated() {
            guard let database = Database(Int64(number)) else { break }
            let before = keysAddedBeforeFlush[database].map { -$0 } ?? (rows.isCleared ? 0 : size ?? 0)
            keyCounts[database] = max(0, before + rows.keyCountChange(in: database))
        }
        return keyCounts
    }

    private func page(of listed: ScriptScanAdjuster, after cursor: UInt64, count: Int) throws(RequestError) -> (
        next: UInt64, keys: [[UInt8]]
    ) {
        let scan = Query.scan(after: cursor, count: count, pattern: listed.pattern, kind: listed.kind, in: listed.database)
        let isEmptied = rows.isCleared || keysAddedBeforeFlush[listed.database] != nil
        guard case .page(let next, let stored) = isEmptied ? .page(next: 0, keys: []) : try answerFromTable(scan) else {
            throw .notAllowedInScript
        }
        return (next, try withRowAccess { try listed.page(stored, isLast: next == 0, in: rows, over: readSet) })
    }

    /// Returns the keys that match `pattern`. It stops early, at the end of a page, once it has at least `enough` keys.
    private func allKeys(_ pattern: [UInt8]?, in database: Database, enough: Int = .max) throws(RequestError) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        var next: UInt64 = 0
        let count = KeysWithPrefix.pageSize(forPattern: pattern)
        repeat {
            let page = try page(of: ScriptScanAdjuster(pattern: pattern, kind: nil, database: database), after: next, count: count)
            keys += page.keys
            next = page.next
            guard keys.count <= engine.keysCommandResultsMax else { throw RequestError("ERR too many keys: use SCAN") }
        } while next != 0 && keys.count < enough && !shouldStop(after: 0)
        return keys
    }

    /// Returns a random key of the table. If the table has none, or this run has deleted the chosen key, it picks among the first keys that
    /// a scan finds.
    private func randomKey(seed: UInt64, in database: Database) throws(RequestError) -> [UInt8]? {
        if case .value(let name?) = try answerFromTable(.randomKey(seed: seed, in: database)),
            try withRowAccess({ try rows.state(of: database.stored(name)) }) != nil
        {
            return name
        }
        let left = try allKeys(nil, in: database, enough: 1)
        return left.isEmpty ? nil : left[Int(seed % UInt64(left.count))]
    }

    // MARK: - Scripts

    private func run(_ call: Script.Call, _ reference: Script.Reference, _ version: ProtocolVersion) throws(RequestError) -> Reply {
        let source: Procedure.Source? =
            switch reference {
            case .source: Procedure.Source(hash: SHA1.hexDigest(Bytes(call.name)), text: Bytes(call.name))
            case .hash: procedure.sources.first?.hash.isSame(as: call.name) == true ? procedure.sources.first : sources[Bytes(call.name)]
            }
        guard let source, let text = source.text else { throw .noScript }
        let script = try Script(checking: text)
        isReadOnly = call.isReadOnly || script.isReadOnly
        return reply(machine.run(call, of: script.body, hash: source.hash, version: version, for: self))
    }

    /// Executes `FCALL function count key … argument …`.
    private func callFunction(_ arguments: Arguments, isReadOnly wantsReadOnly: Bool, _ version: ProtocolVersion) throws(RequestError)
        -> Reply
    {
        let call = try Script.Call(function: arguments)
        let name = String(decoding: call.name, as: UTF8.self).lowercased()
        guard case .values(let libraries) = try withRowAccess({ try source.answer(.libraries) }) else { throw .notAllowedInScript }
        try withRowAccess { try source.budgeted?.chargeLuaSteps(libraries.reduce(0) { $0 + ($1?.count ?? 0) } / Self.inputBytesPerStep) }
        for library in libraries.lazy.compactMap({ $0.flatMap { try? FunctionLibrary(bytes: $0) } }) {
            guard let function = library.functions.first(where: { String(decoding: $0.name, as: UTF8.self).lowercased() == name }) else {
                continue
            }
            guard !wantsReadOnly || function.isReadOnly else {
                throw RequestError("ERR Can not execute a script with write flag using *_ro command.")
            }
            isReadOnly = function.isReadOnly
            let hash = engine.hash(ofLibrary: library.source)
            return reply(machine.run(function: call, of: Script(library.source).body, hash: hash, version: version, for: self))
        }
        throw RequestError("ERR Function not found")
    }

    private func reply(_ end: ScriptMachine.RunResult) -> Reply {
        if case .outOfMemory = end { try? enforceMemoryLimit(.max) }
        return if case .reply(let reply) = end { .encoded(reply) } else { .encoded([]) }
    }
}

extension ProcedureRun: ScriptCallbacks {
    func shouldStop(after steps: Int) -> Bool {
        // Time spent waiting for other nodes does not count as running time.
        let elapsed = engine.thread.now - startedAt - (keys == nil ? source.fetched?.timeSpentFetching ?? .zero : .zero)
        if keys == nil, source.isDryRun {
            elapsedAtDryRunStart = elapsedAtDryRunStart ?? elapsed
            if elapsed - (elapsedAtDryRunStart ?? elapsed) > Self.dryRunTimeMax { areRowsUnavailable = true }
        }
        guard stopReason == nil, !areRowsUnavailable, !needsOtherShard, tryChargeSteps(steps, after: elapsed) else { return true }
        if engine.killCount.load(ordering: .relaxed) != killCount {
            stopReason = "Error running script: Script killed by user with SCRIPT KILL"
        } else if elapsed.nanoseconds > engine.timeMax.nanoseconds {
            enforceTimeLimit(after: TimeSpan(nanoseconds: elapsed.nanoseconds))
        }
        return stopReason != nil
    }

    private func enforceTimeLimit(after elapsed: TimeSpan) {
        let limit = source.view?.timeLimit.current ?? engine.timeMax
        guard elapsed > limit else { return }
        let growth = limit - engine.timeMax
        let more = growth < .milliseconds(1) ? "" : ", and \(Int(growth.milliseconds)) ms more for its data"
        stopReason = "the script has run for \(Int(engine.timeMax.milliseconds)) ms, its limit by request-timeout\(more)"
    }

    func call(_ arguments: Arguments, version: ProtocolVersion) -> Reply {
        do throws(RequestError) {
            // Check the limits at each call, because Lua's own check comes only every thousand steps, which may include many costly calls.
            guard !shouldStop(after: Self.stepsPerRequest + arguments.byteCount / Self.inputBytesPerStep) else { throw .unavailable }
            return try call(arguments, version)
        } catch {
            return .error(error.text)
        }
    }

    private func call(_ arguments: Arguments, _ version: ProtocolVersion) throws(RequestError) -> Reply {
        guard let (flags, role) = try? engine.commands.command(of: arguments), !flags.contains(.noscript) else {
            throw refusal(of: arguments)
        }
        let publishes: Bool = if case .publish? = role { true } else { false }
        guard !isReadOnly || !flags.contains(.write) && !publishes else {
            throw RequestError("ERR Write commands are not allowed from read-only scripts.")
        }
        // Log only the script's first ACL denial, since a script can catch the error and retry endlessly.
        if let denial = aclDenial(of: arguments, logs: !hasHadACLDenial && !source.isDryRun) {
            hasHadACLDenial = true
            throw denial
        }
        if procedure.notes.contains(.calls), answer.calls.count < Self.monitorBytesMax {
            answer.calls += "\(engine.commands.monitorLine(of: arguments, in: database))\n".utf8
        }
        return try perform(role, arguments, version)
    }

    private func refusal(of arguments: Arguments) -> RequestError {
        guard let named = engine.commands.description(of: arguments[0]) else {
            return RequestError("ERR Unknown Redis command called from script")
        }
        guard named.acceptsArgumentCount(arguments.count) else {
            return RequestError("ERR Wrong number of args calling Redis command from script")
        }
        do { _ = try engine.commands.command(of: arguments) } catch { return error }
        return .notAllowedInScript
    }

    /// Returns the ACL error if the user who runs the script may not send this command, and otherwise nil.
    private func aclDenial(of arguments: Arguments, logs: Bool) -> RequestError? {
        procedure.user.flatMap {
            engine.commands.denial(of: arguments, in: database, user: String(decoding: $0, as: UTF8.self), logs: logs)
        }
    }

    func mayCall(_ arguments: Arguments) -> CallPermission {
        guard engine.commands.description(of: arguments[0]) != nil else { return .unknownCommand }
        guard (try? engine.commands.command(of: arguments)) != nil else { return .wrongArguments }
        return aclDenial(of: arguments, logs: false) == nil ? .granted : .denied
    }

    func log(level: Int, _ text: String) { if !source.isDryRun { engine.log("script: \(text)") } }
}

extension RequestError {
    fileprivate static let notAllowedInScript = RequestError("ERR This Redis command is not allowed from script")
    /// The error for rows that can't be read. No client sees it, since the run is then discarded.
    fileprivate static let unavailable = RequestError("UNAVAILABLE the rows can't be read now")
}
