package import DecreeCommands
package import DecreeRows

/// Defines what commands do to a shard's rows and its other replicated state. `StateMachine` decides whether and when they run.
package struct Interpreter: Hashable, Sendable {
    private(set) var libraries: FunctionLibraries
    private(set) var transfers: KeyTransfers
    var absentKeys: AbsentKeys
    /// Whether the shard's clock was ever reset. If so, a script's or coordinator's command may still carry a time from before the reset.
    var wasClockReset: Bool = false
    /// The maximum length of a value. It must be the same on every replica of a shard.
    private let valueBytesMax: Int
    // Each entry says which rules apply to it, so that replicas of earlier releases get the same result from any entry that they can read
    // (docs/internals/sizes.md). The next three properties hold the rules and limits of the entry that is being applied.
    private var isBelowLevel3: Bool = false
    private var rules: EntryRules = .newest
    private var answerBytesMax: Int = .max

    init(libraries: FunctionLibraries, transfers: KeyTransfers, absentKeys: AbsentKeys, valueBytesMax: Int) {
        self.libraries = libraries
        self.transfers = transfers
        self.absentKeys = absentKeys
        self.valueBytesMax = valueBytesMax
    }

    /// Creates an interpreter for a script's commands, which run on staged rows and need no other state.
    package init(valueBytesMax: Int = StateMachine.valueBytesMax) {
        self.init(libraries: FunctionLibraries(), transfers: KeyTransfers(), absentKeys: AbsentKeys(), valueBytesMax: valueBytesMax)
    }

    // MARK: Mutations

    /// Adopts the rules and limits of `command`'s entry. Nil restores the defaults.
    mutating func adoptRules(of command: SessionCommand?) {
        isBelowLevel3 = command.map { $0.answerBytesMax == nil && SessionCommand.hasAnswerLimit(kind: $0.mutation.kind) } ?? false
        rules = command?.rules ?? .newest
        answerBytesMax = command?.answerBytesMax.map(Int.init) ?? .max
    }

    func serves(_ mutation: Mutation, rules: EntryRules) -> Bool {
        // Always allow expiry: a leader of release 0.2.0 also removes expired keys that are still being transferred to this shard.
        if case .removeExpired = mutation { return true }
        return transfers.servesAllKeys || transfers.serves(.mutation(mutation), rules: rules)
    }

    /// If the mutation is a flush, cancels the copies of incoming merges. That happens at the flush's own slot, even if it has to wait.
    mutating func cancelMergesIfFlush(of mutation: Mutation) {
        guard transfers.all.count > 1, transfers.isMerging else { return }
        let whole: Mutation = if case .twoPhase(.prepare(let request)) = mutation { .transaction(request.transaction) } else { mutation }
        if whole.isFlush { transfers.cancelIncomingMergeCopies() }
    }

    /// Runs a whole command in one step. A transaction that exceeds `limit` changes no row, and throws `TooMuchWork`.
    mutating func perform(_ command: SessionCommand, slot: UInt64, on rows: inout some Rows, limit: WorkLimit? = nil) throws -> Outcome {
        adoptRules(of: command)
        defer { adoptRules(of: nil) }
        guard serves(command.mutation, rules: command.rules) else { return .failed(.keysElsewhere) }
        let largestID = rows.largestID
        let outcome = try perform(command.mutation, slot: slot, on: &rows, limit: limit)
        if rows.largestID != largestID { try absentKeys.dropVersionsOfWrittenKeys(by: command.mutation, in: rows) }
        return outcome
    }

    private mutating func perform(_ mutation: Mutation, slot: UInt64, on rows: inout some Rows, limit: WorkLimit?) throws -> Outcome {
        switch mutation {
        case .write(let write) where !isBelowLevel3 && write.mayAnswerManyElements:
            let budget = AnswerBudget(byteCount: answerBytesMax)
            return try commitIfAnswerFits(to: &rows, slot: slot) { try perform(write, slot: slot, on: &$0, budget: budget) } ?? .done
        case .write(let write): return try perform(write, slot: slot, on: &rows)
        case .transaction(let transaction): return try perform(transaction, slot: slot, on: &rows, limit: limit)
        // Reached only when a leader predicts outcomes. An entry in the log runs through `SharedWritesStepper`.
        case .shared(let shared): return .transaction(try shared.writes.map { try perform($0, slot: slot, on: &rows) })
        case .procedure: return .transaction(nil)
        case .changeLibraries(let change): return libraries.apply(change)
        case .transfer(.libraries(let attempt, let change)) where transfers.isCopying(attempt): return libraries.apply(change)
        case .transfer(let command):
            let outcome = try transfers.perform(command, slot: slot, on: &rows)
            absentKeys.applyTransferStep(command, outcome)
            return outcome
        case .removeExpired(let keys, _):
            return keys.isEmpty ? .done : .integer(try Self.removeExpired(keys, slot: slot, from: &rows, limit: limit))
        case .watchAbsent(let keys): return try absentKeys.watch(keys, slot: slot &+ transfers.sourceSlotCount, in: rows)
        // These are handled elsewhere: the two hash comparisons by the table's owner, and the others by `StateMachine`.
        case .openSession, .keepSession, .step, .resetClock, .cancel, .twoPhase, .compareTables, .compareRows: return .done
        }
    }

    /// Executes a write, for a log entry, a transaction or a script. After `AnswerTooLarge` the caller must discard its staged rows.
    package func perform(
        _ write: AnyWrite, slot: UInt64, on rows: inout some Rows, rules: EntryRules? = nil, budget: AnswerBudget = .unlimited
    )
        throws -> Outcome
    {
        var context = context(slot: slot, now: rows.time, budget: budget)
        if let rules { context.rules = rules }
        do { return try write.operation.apply(to: &rows, in: context) } catch is WrongKind { return .failed(.wrongKind) }
    }

    /// Runs one step of a write. Returns the outcome, or nil if more steps are needed.
    func proceed(_ write: AnyWrite, _ progress: inout WriteProgress, slot: UInt64, on rows: inout some Rows) throws -> Outcome? {
        let isStaged = write.mayAnswerManyElements
        let context = context(slot: slot, now: rows.time, budget: isStaged ? AnswerBudget(byteCount: answerBytesMax) : .unlimited)
        do {
            guard isStaged else { return try write.proceed(&progress, on: &rows, in: context) }
            // This is safe even for a pop that takes several steps, since it knows the size of its answer before it removes anything.
            return try commitIfAnswerFits(to: &rows, slot: slot) { try write.proceed(&progress, on: &$0, in: context) }
        } catch is WrongKind {
            return .failed(.wrongKind)
        }
    }

    package func context(slot: UInt64 = 0, now: UInt64, budget: AnswerBudget = .unlimited) -> OperationContext {
        var context = OperationContext(
            slot: slot, now: now, valueBytesMax: valueBytesMax, isBelowLevel3: isBelowLevel3, rules: rules, answerBytesMax: answerBytesMax)
        // Limit the answer only from feature level 5 on. Earlier releases build the whole answer, and that work affects the outcome.
        if rules >= .level5 { context.budget = budget }
        return context
    }

    /// Runs `body` on staged rows, and commits only if its answer is small enough to reach the client. Otherwise a pop would lose the
    /// elements that it took.
    private func commitIfAnswerFits(to rows: inout some Rows, slot: UInt64, _ body: (inout StagedRows) throws -> Outcome?) throws
        -> Outcome?
    {
        let (outcome, changes): (Outcome?, StagedChanges)
        do { (outcome, changes) = try stage(over: rows, body) } catch is AnswerTooLarge { return .failed(.answersTooLarge) }
        if let outcome, outcome.byteCount > answerBytesMax { return .failed(.answersTooLarge) }
        try changes.commit(to: &rows, slot: slot)
        return outcome
    }

    private func stage<Result>(over rows: some Rows, _ body: (inout StagedRows) throws -> Result) rethrows -> (Result, StagedChanges) {
        var staged = StagedRows(over: rows)
        return (try body(&staged), staged.changes)
    }

    /// Removes those of the keys that are still expired, and returns how many it removed. A key may have been rewritten since the leader
    /// saw it expire (docs/internals/expiry.md).
    private static func removeExpired(_ keys: [Key], slot: UInt64, from rows: inout some Rows, limit: WorkLimit?) throws -> Int64 {
        var count = Int64(0)
        var progress = WriteProgress(workLeft: limit?.workLeft ?? .max)
        defer { limit?.workLeft = progress.workLeft }
        for key in keys {
            if let state = try rows.state(of: key) {
                // The key is still visible, so at most some hash fields have expired. If not all are removed now, the row stays due.
                guard state.kind == .hash, try limit == nil || rows.drainExpiredFields(of: key, &progress, slot: slot) else { continue }
                try rows.removeExpiredFields(of: key, slot: slot)
            } else {
                _ = try rows.remove(key)
                count += 1
            }
        }
        return count
    }

    // MARK: Queries

    /// Answers from the current rows, and throws only their errors. `time` is the group's time, and is used only for remaining TTLs.
    package func answer(_ query: Query, from rows: some ReadableRows, at time: UInt64 = 0, bytesMax: Int = Transaction.readBytesMax) throws
        -> Outcome
    {
        do { return try answer(query, from: rows, at: time, budget: AnswerBudget(byteCount: bytesMax)) } catch is AnswerTooLarge {
            return .failed(.answersTooLarge)
        }
    }

    /// Answers a query within a transaction or script. `AnswerTooLarge` aborts the whole transaction or script.
    package func answer(_ query: Query, from rows: some ReadableRows, at time: UInt64, budget: AnswerBudget) throws -> Outcome {
        guard transfers.servesAllKeys || transfers.serves(.query(query), rules: rules) else { return .failed(.keysElsewhere) }
        do { return try answerIgnoringOwnership(query, from: rows, at: time, budget) } catch is WrongKind { return .failed(.wrongKind) }
    }

    private func answerIgnoringOwnership(_ query: Query, from rows: some ReadableRows, at time: UInt64, _ budget: AnswerBudget) throws
        -> Outcome
    {
        switch query {
        case .get(let key): .value(try rows.value(of: key))
        case .read(let read): try read.answer(from: rows, in: context(now: max(time, rows.time), budget: budget))
        default: try answerShardQuery(query, from: rows, at: time, budget)
        }
    }

    /// Answers queries other than reads of named keys. It is not inlined, so that those reads avoid its runtime lookup of the `Keyspace`
    /// type.
    @inline(never) private func answerShardQuery(_ query: Query, from rows: some ReadableRows, at time: UInt64, _ budget: AnswerBudget)
        throws
        -> Outcome
    {
        switch query {
        case .get, .read: return try answerIgnoringOwnership(query, from: rows, at: time, budget)
        case .scan(let after, let count, let pattern, let kind, let database):
            return try keyspace(rows).scanPage(after: after, count: count, pattern: pattern, kind, in: database)
        case .count: return .integer(try keyspace(rows).size(of: .first))
        case .databaseSizes: return .integers(try (0..<Int64(Database.count)).compactMap { try Database($0).map(keyspace(rows).size) })
        case .keyCounts: return try KeyCounts(of: keyspace(rows), at: max(time, rows.time)).outcome
        case .randomKey(let seed, let database): return .value(try keyspace(rows).randomKey(seed: seed, in: database))
        case .modifiedSlots(let keys): return .integers(try keys.map { Int64(clamping: try version(of: $0, in: rows)) })
        case .transaction(let transaction): return try answer(transaction, from: rows, at: time)
        case .libraries: return .values(libraries.all.map(\.bytes))
        case .rows(let keys): return .items(try keys.map { try Self.row(of: $0, in: rows) })
        case .movingRows(let keys):
            return .items(
                try [.rows(keys: keys), .modifiedSlots(keys: keys)].map { try answerIgnoringOwnership($0, from: rows, at: time, budget) })
        case .transfers: return transfers.outcome
        case .elements(let collection, let range, let limit):
            return .values(try rows.elements(in: range, of: collection, limit: limit).flatMap { [$0.subkey, $0.value] })
        case .preconditions: return .done
        case .keySet: return .integers([Int64(clamping: rows.largestID), Int64(clamping: rows.count)])
        case .absentKeys: return .value(absentKeys.bytes)
        // `StateMachine` or the leader answers these queries. They get here only inside a transaction, where their answer is empty.
        case .deferredOutcomes, .part, .logEnd, .script: return .values([])
        }
    }

    private func keyspace<Base>(_ rows: Base) -> Keyspace<Base> {
        Keyspace(rows: rows, transfers: transfers, isBelowLevel3: isBelowLevel3, rules: rules)
    }

    static func row(of key: Key, in rows: some ReadableRows, withOrder: Bool = true) throws -> Outcome {
        let state = try rows.state(of: key)
        let value: Bytes? =
            switch try rows.content(of: key, state) {
            case nil: nil
            case .string(let value): value.bytes
            case .collection(let collection): (withOrder ? collection : collection.summary).bytes
            }
        return .items([.value(value), .integer(Int64(state?.kind?.rawValue ?? 0)), .integer(Int64(clamping: state?.expiresAt ?? 0))])
    }

    /// The version that `WATCH` compares for a key.
    private func version(of key: Key, in rows: some ReadableRows) throws -> UInt64 {
        guard let state = try rows.state(of: key) else { return absentKeys.version(of: key) }
        return transfers.modifiedSlot(of: key, state)
    }

    // MARK: Transactions

    private mutating func perform(_ transaction: Transaction, slot: UInt64, on rows: inout some Rows, limit: WorkLimit?) throws -> Outcome {
        let preconditions = transaction.preconditions
        guard try areSatisfied(transaction.conditions, in: rows), try transaction.matchesExpectedRows(in: rows) else {
            return preconditions == nil ? .transaction(nil) : .failed(.outOfOrder)
        }
        if let preconditions, try !areSatisfied(preconditions, transaction.expected, in: rows) { return .failed(.outOfOrder) }
        if !isBelowLevel3, transaction.isPipelinedRead {
            return try answer(pipelined: transaction, from: StagedRows(over: rows, limit: limit))
        }
        let (outcome, changes) = try stage(transaction, slot: slot, over: rows, limit: limit)
        try changes?.commit(to: &rows, slot: slot)
        return outcome
    }

    /// Returns this shard's vote on its part of a cross-shard transaction. It checks the conditions, and dry-runs the commands.
    func vote(on part: Transaction, of command: SessionCommand, slot: UInt64, over rows: some Rows) throws -> Vote {
        guard try areSatisfied(part.conditions, in: rows) else { return .refused(.transaction(nil)) }
        guard try part.matchesExpectedRows(in: rows),
            try part.preconditions.map({ try areSatisfied($0, part.expected, in: rows) }) ?? true
        else { return .conflict }
        if part.reply != nil { return .prepared(slot: slot, outcomes: []) }
        var copy = self
        copy.adoptRules(of: command)
        // With short answers the commands can't fail. So if they are too long to dry-run, the commit runs them and returns the results.
        let isShort = Self.hasShortAnswers(part, within: copy.answerBytesMax)
        do {
            let (outcome, _) = try copy.stage(
                part, slot: slot, over: rows,
                limit: isShort ? command.workMax.map { WorkLimit(Int($0)) } : command.makeSingleStepWorkLimit())
            guard case .transaction(let outcomes?) = outcome else { return .refused(outcome) }
            return .prepared(slot: slot, outcomes: outcomes)
        } catch is TooMuchWork {
            return isShort ? .prepared(slot: slot, outcomes: nil) : .refused(.failed(.tooMuchWork))
        }
    }

    /// Whether the transaction's answers surely fit into `bytesMax`. Only then may it run in steps, since a step can't be rolled back.
    static func hasShortAnswers(_ transaction: Transaction, within bytesMax: Int) -> Bool {
        transaction.reply != nil
            || 64 * transaction.commands.count <= min(Outcome.transactionBytesMax, bytesMax)
                && transaction.commands.allSatisfy { $0.operation?.hasShortAnswer ?? false }
    }

    /// Answers the pipelined reads of `command`. Requires that its conditions hold.
    func answer(pipelined command: SessionCommand, from rows: some ReadableRows) throws -> Outcome {
        guard case .transaction(let transaction) = command.mutation else { preconditionFailure("only transactions read in the log") }
        var interpreter = self
        interpreter.adoptRules(of: command)
        return try interpreter.answer(pipelined: transaction, from: rows)
    }

    /// Answers each read. They may be separate requests, so one whose answer is too large fails without affecting the others.
    private func answer(pipelined transaction: Transaction, from rows: some ReadableRows) throws -> Outcome {
        var outcomes: [Outcome] = []
        var workLeft = answerBytesMax
        for case .query(let query) in transaction.commands {
            let outcome = try answer(query, from: rows, at: rows.time, bytesMax: workLeft)
            let byteCount = outcome.byteCount
            outcomes.append(byteCount <= workLeft ? outcome : .failed(.answersTooLarge))
            if byteCount <= workLeft { workLeft -= byteCount }
        }
        return .transaction(outcomes)
    }

    mutating func stage(_ transaction: Transaction, slot: UInt64, over rows: some Rows, limit: WorkLimit?) throws -> (
        Outcome, StagedChanges?
    ) {
        var staged = StagedRows(over: rows, at: transaction.preconditions?.time, limit: limit)
        // Don't limit the answers of a script's commands. The script's reply is already fixed, so none of its commands may fail now.
        let isAnswered = transaction.reply == nil
        var answers = TransactionAnswers(bytesMax: isAnswered ? min(Outcome.transactionBytesMax, answerBytesMax) : .max, rules: rules)
        do {
            for command in transaction.commands {
                let outcome =
                    switch command {
                    case .query(let query): try answer(query, from: staged, at: rows.time, budget: answers.budget)
                    case .mutation(.write(let write)): try perform(write, slot: slot, on: &staged, budget: answers.budget)
                    case .mutation: preconditionFailure("a transaction has no other mutations than writes")
                    }
                // Drop the absent-key versions after each command, since a later command may delete the key again.
                if case .mutation(let mutation) = command { try absentKeys.dropVersionsOfWrittenKeys(by: mutation, in: staged) }
                if isAnswered { try answers.append(outcome) }
            }
        } catch is AnswerTooLarge {
            return (.failed(.answersTooLarge), nil)
        }
        return (transaction.reply.map { .value($0) } ?? .transaction(answers.outcomes), staged.changes)
    }

    private func answer(_ transaction: Transaction, from rows: some ReadableRows, at time: UInt64) throws -> Outcome {
        guard try areSatisfied(transaction.conditions, in: rows), try transaction.matchesExpectedRows(in: rows) else {
            return .transaction(nil)
        }
        var answers = TransactionAnswers(bytesMax: Transaction.readBytesMax, rules: rules)
        for case .query(let query) in transaction.commands {
            // Exempt `elements` from the size limit. Only key transfers send that query, and they need the elements however large they are.
            let isCounted: Bool = if case .elements = query { false } else { true }
            try answers.append(answer(query, from: rows, at: time, budget: answers.budget), isCounted: isCounted)
        }
        return .transaction(answers.outcomes)
    }

    private func areSatisfied(_ conditions: [WatchedKey], in rows: some ReadableRows) throws -> Bool {
        for watched in conditions where try !watched.isUnchanged(version(of: watched.key, in: rows)) { return false }
        return true
    }

    private func areSatisfied(_ preconditions: Preconditions, _ expected: [ExpectedRow], in rows: some ReadableRows) throws -> Bool {
        if wasClockReset, preconditions.time > rows.time { return false }
        if let digest = preconditions.keySet, try Preconditions.digest(of: answer(.keySet, from: rows)) != digest { return false }
        if let digest = preconditions.libraries, try Preconditions.digest(of: answer(.libraries, from: rows)) != digest { return false }
        // Fail if a hash field has expired since the script ran. Other clients may have seen it gone, yet the hash's row is unchanged.
        guard preconditions.time < rows.time else { return true }
        for row in expected where try row.content != nil && rows.state(of: row.key)?.kind == .hash {
            guard let hash = try rows.collection(of: row.key), !hash.details.isEmpty else { continue }
            if try rows.hasFields(of: hash, expiringAfter: preconditions.time, through: rows.time) { return false }
        }
        return true
    }
}
