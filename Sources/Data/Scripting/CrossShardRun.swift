import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out a command, or a transaction without scripts, on the rows of several shards.
struct CrossShardRun {
    private let source: FetchedRows
    private let interpreter: Interpreter
    private let found: FoundRows
    private var rows: StagedRows
    private var writes: [any WriteOperation] = []
    /// For each key, the events of the pops since another write has used it. They may be those of several clients (`PerKeyWriteQueues`).
    private var popEvents: [Key: [KeyEvent]] = [:]

    init(_ source: FetchedRows, _ interpreter: Interpreter) {
        self.source = source
        self.interpreter = interpreter
        found = FoundRows(at: 0, source: .fetched(source))
        rows = StagedRows(over: found)
    }

    mutating func result(of command: Command) throws -> CrossShardResult {
        guard let whole = command.asTransaction, try RowSource.fetched(source).areUnchanged(whole.conditions) else {
            return CrossShardResult(outcome: .transaction(nil), writes: [])
        }
        var answers = TransactionAnswers(bytesMax: Transaction.readBytesMax, rules: .newest)
        do {
            for part in whole.commands { try answers.append(outcome(of: part, budget: answers.budget)) }
        } catch is AnswerTooLarge {
            return CrossShardResult(outcome: .failed(.answersTooLarge), writes: [])
        }
        let effects: [AnyWrite] = try rows.effects(of: writes, over: found, knownEvents: popEvents)
        return CrossShardResult(outcome: command.outcome(ofParts: answers.outcomes), writes: effects)
    }

    private mutating func outcome(of command: Command, budget: AnswerBudget) throws -> Outcome {
        rows.time = try source.time(for: command) ?? rows.time
        try found.findPatternKeys(of: command, on: rows, interpreter)
        guard let write = command.write else {
            guard case .query(let query) = command else { return .done }
            return try interpreter.answer(query, from: rows, at: rows.time, budget: budget)
        }
        writes.append(write.operation)
        if let flush = write.operation as? Flush {
            try found.flush(flush.database, on: &rows)
            popEvents = [:]
            return .done
        }
        let outcome: Outcome = try interpreter.perform(write, slot: 0, on: &rows, budget: budget)
        if let pop = write.operation as? any PopOperation {
            guard let key = pop.source(of: outcome) else { return outcome }
            popEvents[key, default: []] += try rows.state(of: key) == nil ? pop.events(forRemoved: key) : pop.events(for: key)
        } else {
            for use in write.operation.keyUses where use.access.contains(.write) { popEvents[use.key] = nil }
        }
        return outcome
    }
}

extension StagedRows {
    /// What the shards have to write, so that they have these rows. `writes` have made them.
    func effects(of writes: [any WriteOperation], over found: FoundRows, knownEvents: [Key: [KeyEvent]] = [:]) throws -> [AnyWrite] {
        var lastWrites: [Key: any WriteOperation] = [:]
        for write in writes { for use in write.keyUses where use.access.contains(.write) { lastWrites[use.key] = write } }
        var effects: [AnyWrite] = writes.filter(\.isFlush).map(\.erased)
        let flushed = Set<Database?>(writes.compactMap { $0 as? Flush }.map(\.database))
        for (key, row) in changedRows {
            let events: [KeyEvent] = lastWrites[key]?.events(of: key, isRemoved: row == nil, at: time) ?? []
            let isFlushed: Bool = flushed.contains(nil) || flushed.contains(Database(of: key))
            let formerID: UInt64? = try !isFlushed && found.state(of: key)?.kind != nil ? found.collection(of: key)?.id : nil
            effects += try PutRow.all(for: key, in: self, formerID: formerID, events: knownEvents[key] ?? events).map(\.erased)
        }
        return effects
    }
}
