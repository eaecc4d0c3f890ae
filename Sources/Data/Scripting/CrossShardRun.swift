import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Runs a command, or a transaction without scripts, on the rows of several shards.
struct CrossShardRun {
    private let source: FetchedRows
    private let interpreter: Interpreter
    private let readSet: ProcedureReadSet
    private var rows: StagedRows
    private var writes: [any WriteOperation] = []

    init(_ source: FetchedRows, _ interpreter: Interpreter) {
        self.source = source
        self.interpreter = interpreter
        readSet = ProcedureReadSet(at: 0, source: .fetched(source))
        rows = StagedRows(over: readSet)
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
        let outcome = command.outcome(ofParts: answers.outcomes)
        return try resultIfOnlyPops(of: whole, answers.outcomes, outcome)
            ?? CrossShardResult(outcome: outcome, writes: rows.effects(of: writes, over: readSet))
    }

    /// Returns the result if the transaction consists only of single-element pops, and otherwise nil. The pops may be a batch from several
    /// clients (`PerKeyWriteQueues`), so each stays a separate write, with its own keyspace event and position in the batch.
    private func resultIfOnlyPops(of whole: Transaction, _ outcomes: [Outcome], _ outcome: Outcome) -> CrossShardResult? {
        var writes: [AnyWrite] = []
        var positions: [UInt32] = []
        for (index, command) in whole.commands.enumerated() {
            guard var pop = command.operation as? any PopOperation, !pop.mayAnswerManyElements else { return nil }
            guard let key = pop.source(of: outcomes[index]) else { continue }
            pop.keys = [key]
            writes.append(pop.typeErased)
            if whole.isBatch { positions.append(whole.positions[index]) }
        }
        return CrossShardResult(outcome: outcome, writes: writes, positions: positions)
    }

    private mutating func outcome(of command: Command, budget: AnswerBudget) throws -> Outcome {
        rows.time = try source.time(for: command) ?? rows.time
        try readSet.prefetchPatternKeys(of: command, on: rows, interpreter)
        guard let write = command.write else {
            guard case .query(let query) = command else { return .done }
            return try interpreter.answer(query, from: rows, at: rows.time, budget: budget)
        }
        writes.append(write.operation)
        if let flush = write.operation as? Flush {
            try readSet.flush(flush.database, on: &rows)
            return .done
        }
        return try interpreter.perform(write, slot: 0, on: &rows, budget: budget)
    }
}

extension StagedRows {
    /// Returns the writes that the shards must apply to get these staged rows. `writes` are the operations that produced the rows.
    func effects(of writes: [any WriteOperation], over readSet: ProcedureReadSet) throws -> [AnyWrite] {
        var lastWrites: [Key: any WriteOperation] = [:]
        for write in writes { for use in write.keyUses where use.access.contains(.write) { lastWrites[use.key] = write } }
        var effects = writes.filter(\.isFlush).map(\.typeErased)
        let flushed = Set<Database?>(writes.compactMap { $0 as? Flush }.map(\.database))
        for (key, row) in changedRows {
            let events = lastWrites[key]?.events(of: key, isRemoved: row == nil, at: time) ?? []
            let isFlushed = flushed.contains(nil) || flushed.contains(Database(of: key))
            let formerID = try !isFlushed && readSet.state(of: key)?.kind != nil ? readSet.collection(of: key)?.id : nil
            effects += try PutRow.all(for: key, in: self, formerID: formerID, events: events).map(\.typeErased)
        }
        return effects
    }
}
