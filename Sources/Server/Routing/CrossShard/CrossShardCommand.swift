import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out one command across shards, and retries it as needed. It is optimistic: it locks keys up front only after a conflict. If each
/// shard can run its share of the command independently, the command is split and sent to the shards. Otherwise the coordinator fetches the
/// rows, executes the command itself, and sends only the resulting writes.
final class CrossShardCommand: CoordinatorTask {
    /// What the command's present attempt waits for.
    private enum Phase {
        case notStarted
        case awaitingShards(TransactionAttempt)
        case awaitingLocks(TransactionAttempt)
        /// The coordinator fetches the rows on which it will execute the command.
        case fetchingRows(TransactionAttempt, CrossShardRowView)
        case executing(TransactionAttempt, CrossShardRowView)
        /// The attempt has failed because a shard does not answer. The next attempt begins once that shard answers.
        case awaitingUnresponsiveShard(TransactionAttempt)

        var attempt: TransactionAttempt? {
            switch self {
            case .notStarted: nil
            case .awaitingShards(let attempt), .awaitingLocks(let attempt), .awaitingUnresponsiveShard(let attempt): attempt
            case .fetchingRows(let attempt, _), .executing(let attempt, _): attempt
            }
        }

        var rowView: CrossShardRowView? {
            switch self {
            case .fetchingRows(_, let view), .executing(_, let view): view
            case .notStarted, .awaitingShards, .awaitingLocks, .awaitingUnresponsiveShard: nil
            }
        }

        var waitReason: WaitingCommand.Reason {
            switch self {
            case .notStarted, .awaitingShards, .fetchingRows: .answersFromShards
            case .awaitingLocks: .lockedKeys
            case .executing: .ownScriptIsRunning
            case .awaitingUnresponsiveShard: .unresponsiveShard
            }
        }
    }

    /// A command gets at least this many attempts, even after its deadline.
    private static let guaranteedAttemptCount: Int = 4
    /// After this many conflicts, a command locks whole shards. Locks on single keys do not help a script that uses different keys in each
    /// attempt.
    private static let conflictsBeforeWholeShardLocks: Int = 4

    let startedAt: Instant
    /// Called when the command begins to wait for a shard that does not answer.
    var onUnresponsiveShard: (() -> Void)?
    /// Called instead of `completion` if a script that was expected to be read-only turns out to write. The coordinator then queues it as a
    /// write. Nil for all other commands.
    var onUnexpectedScriptWrite: (() -> Void)?
    private let connection: ConnectionID
    private let command: Command
    private let coordinator: Coordinator
    private let completion: (ServiceReply) -> Void
    private let deadline: Instant
    /// The keys that the command declares, and any further keys that it has used in earlier attempts.
    private var keysUsedSoFar: Set<Key>
    private var usesWholeKeyspace: Bool
    private var attemptCount: Int = 0
    private var conflictCount: Int = 0
    /// Whether the coordinator has to execute the command itself, on fetched rows, although it could be split by shard. This is set when
    /// the result of a read turns out to be too large for the reply to a prepare.
    private var mustRunAtCoordinator: Bool = false
    /// Whether a leader has refused a prepare as busy, as it does while a running script has reserved one of the keys. Later attempts then
    /// lock their keys first, since a lock request waits for the script instead of being refused.
    private var wasBlockedByScript: Bool = false
    private var firstRefusedAt: Instant?
    /// Whether the command is expected only to read, so that shared locks are enough. That holds for a read command, and for a script whose
    /// recent executions wrote nothing.
    private var isExpectedReadOnly: Bool
    /// How many `SCRIPT KILL`s the script engine had received when this script started. If that count has changed, the script is killed.
    private var scriptKillCallsAtStart: Int?
    /// How long an execution at the coordinator may block its thread on a shard that does not answer. It is then abandoned and retried with
    /// twice this timeout, since the shard may just be busy with a long read.
    private var unresponsiveShardTimeout: TimeSpan = CoordinatorShardLinks.unresponsiveThreshold
    private var coordinatorTaskID: UInt64 = 0
    private var phase: Phase = .notStarted

    init(_ command: Command, of connection: ConnectionID, _ coordinator: Coordinator, completion: @escaping (ServiceReply) -> Void) {
        // Apply `LegacyWriteFixes` here, because a command that the coordinator executes does not pass through a shard's leader first.
        self.command = LegacyWriteFixes.applied(to: command)
        self.connection = connection
        self.coordinator = coordinator
        self.completion = completion
        startedAt = coordinator.clock.now()
        deadline = startedAt + coordinator.requestTimeout
        keysUsedSoFar = Set(command.usedKeys)
        usesWholeKeyspace = command.concernsAllKeys
        isExpectedReadOnly = if case .query = command { true } else { coordinator.isPresumedReadOnlyScript(command) }
    }

    var asWaitingCommand: WaitingCommand {
        WaitingCommand(
            .coordinator, for: phase.waitReason, timeWaited: coordinator.clock.now() - startedAt, firstKey: command.usedKeys.first,
            connection: connection)
    }

    private var mayWrite: Bool { if case .mutation = command { true } else { false } }
    private var isScript: Bool { if case .mutation(.procedure) = command { true } else { false } }
    private var isScriptKilled: Bool { scriptKillCallsAtStart.map { $0 != coordinator.crossShardRunner.scriptKillCallCount } ?? false }

    /// Whether the next attempt locks its keys before it reads or prepares. A write does so after one conflict. A read does so only after
    /// two, since locks are written to the log, which a read otherwise avoids.
    private var usesPessimisticLocking: Bool { wasBlockedByScript || conflictCount >= (isExpectedReadOnly ? 2 : 1) }

    /// Whether a read is run through two-phase commit like a write. This is the last resort, after three conflicts. Locks alone may not be
    /// enough: the read's validation still fails if a hash field expires, or if a shard can't tell whether an absent key existed in
    /// between. Only a prepare then makes the read atomic.
    private var readNeedsTwoPhaseCommit: Bool { conflictCount >= 3 }

    func begin() {
        coordinatorTaskID = coordinator.registerTask(self)
        beginAttempt()
    }

    func tick() {
        guard let currentAttempt = phase.attempt else { return }
        currentAttempt.renewLocksAndPrepares()
        if onUnresponsiveShard != nil,
            Set(keysUsedSoFar.compactMap(currentAttempt.shardLayout.servingShard)).contains(where: coordinator.shardLinks.isUnresponsive)
        {
            onUnresponsiveShard.take()?()
        }
        guard let rowView = phase.rowView else { return }
        if isScript, coordinator.clock.now() - startedAt >= coordinator.extendedRequestTimeout {
            let time = Int(coordinator.extendedRequestTimeout.milliseconds)
            rowView.failAllReads(
                .finalReply(.scriptError("ERR the script has run for \(time) ms with its reads of other shards: nothing was written")))
        } else if isScriptKilled {
            rowView.failAllReads(.finalReply(.scriptError(Procedure.scriptKilledError)))
        } else if case let silent = rowView.shardsStallingRead(forAtLeast: unresponsiveShardTimeout), !silent.isEmpty {
            unresponsiveShardTimeout = unresponsiveShardTimeout * 2
            rowView.failAllReads(.unresponsiveShards(silent))
        }
    }

    private func beginAttempt() {
        guard !isScriptKilled else { return finish(.scriptError(Procedure.scriptKilledError)) }
        guard !tryRequeueAsWrite() else { return }
        attemptCount += 1
        let attempt = TransactionAttempt(coordinator)
        phase = .awaitingShards(attempt)
        if command.usedKeys.isEmpty { keysUsedSoFar.insert(attempt.shardLayout.lowestOwnedKey) }
        attempt.shardLayout.locateMovingKeys(usesWholeKeyspace ? nil : keysUsedSoFar) { [self] failure in
            if let failure { return finish(failure) }
            if !mustRunAtCoordinator, let whole = command.asTransaction, let parts = SplitTransaction(whole, attempt.shardLayout) {
                mayWrite || readNeedsTwoPhaseCommit
                    ? commitSplitTransaction(parts, attempt)
                    : coordinator.commitSender.waitForPendingCommits(of: command.usedKeys) { [self] in readSplitTransaction(parts, attempt)
                    }
            } else {
                coordinator.commitSender.waitForPendingCommits(of: command.usedKeys) { [self] in
                    lockIfShardsAvailable(locksToTakeByShard(attempt.shardLayout), attempt) { [self] in fetchRowsAndExecute(attempt) }
                }
            }
        }
    }

    // MARK: Commands that split into independent parts, one for each shard

    private func commitSplitTransaction(_ parts: SplitTransaction, _ attempt: TransactionAttempt) {
        let transactions = parts.transactionsByShard
        let last = transactions.keys.max()
        let ranges = usesWholeKeyspace ? attempt.shardLayout.rangesByShard : [:]
        // The last shard in name order needs no lock request, since its prepare may itself wait for locked keys. But a prepare can't wait
        // for a key that a running script has reserved. So that shard is locked too, once a script has blocked this command.
        let locks: [String: ReadWriteSet] =
            usesPessimisticLocking
            ? transactions.filter { $0.key != last || wasBlockedByScript }.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:]
        lockIfShardsAvailable(locks, attempt, checking: Array(transactions.keys)) { [self] in
            let prepared: [String: TransactionAttempt.ShardTransaction] = Dictionary(
                uniqueKeysWithValues: transactions.map { ($0, ($1, ranges[$0] ?? [])) })
            attempt.prepareAndCommit(
                prepared, mayWait: true, committed: { [self] in finishWithShardOutcomes(parts, $0) }, failed: handleAttemptFailure)
        }
    }

    private func readSplitTransaction(_ parts: SplitTransaction, _ attempt: TransactionAttempt) {
        let transactions = parts.transactionsByShard
        lockIfShardsAvailable(usesPessimisticLocking ? transactions.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:], attempt) {
            [self] in
            let reads: [String: ParticipantRead] = transactions.mapValues { transaction in
                var read = ParticipantRead()
                read.lockOwner = attempt.hasLocks ? attempt.id : nil
                read.transaction = transaction
                read.keys = Command.query(.transaction(transaction)).keys.all
                return read
            }
            CrossShardConsistentRead(shardLinks: coordinator.shardLinks) { [self] in handleAttemptFailure($0, releasing: attempt) }
                .readAndValidate(
                    reads
                ) {
                    [self] answers in
                    attempt.releaseLocks()
                    finishWithShardOutcomes(parts, answers.mapValues(\.outcomes))
                }
        }
    }

    private func finishWithShardOutcomes(_ parts: SplitTransaction, _ outcomes: [String: [Outcome]]) {
        guard let merged = parts.mergeShardOutcomes(outcomes) else {
            return finish(.failed(.indeterminate("a shard's answer does not fit the command")))
        }
        finish(.outcome(command.outcome(ofParts: merged)), hasWritten: mayWrite)
    }

    // MARK: Commands that the coordinator executes on fetched rows

    private func locksToTakeByShard(_ layout: ShardLayout) -> [String: ReadWriteSet] {
        guard usesPessimisticLocking else { return [:] }
        if usesWholeKeyspace { return layout.rangesByShard.mapValues { _ in .allKeys(isExclusive: !isExpectedReadOnly) } }
        var grouped: [String: [Key]] = [:]
        for key in keysUsedSoFar { if let shard = layout.servingShard(of: key) { grouped[shard, default: []].append(key) } }
        let takesAllKeys = conflictCount >= Self.conflictsBeforeWholeShardLocks
        return grouped.mapValues {
            takesAllKeys ? .allKeys(isExclusive: !isExpectedReadOnly) : ReadWriteSet($0, isExclusive: !isExpectedReadOnly)
        }
    }

    private func fetchRowsAndExecute(_ attempt: TransactionAttempt) {
        let named = command.usedKeys
        // A script that is expected to be read-only gets a read-only view. If it does write, it is restarted as a write before anything
        // changes.
        let view = CrossShardRowView(
            attempt, coordinator.shardLinks, firstKey: named.first, allowsDryRuns: isScript,
            commandMayWrite: mayWrite && onUnexpectedScriptWrite == nil)
        phase = .fetchingRows(attempt, view)
        // Before the execution starts, fetch the declared keys and those that earlier attempts have used. The executing thread then need
        // not block on them.
        view.fetchInitialRows(named, prefetching: keysUsedSoFar.subtracting(named).sorted { $0.precedes($1) }) { [self] in
            executeAtCoordinator(on: view, attempt)
        }
    }

    private func executeAtCoordinator(on view: CrossShardRowView, _ attempt: TransactionAttempt) {
        guard view.readFailure == nil else { return handleExecutionResult(nil, view, attempt) }
        let killCalls = scriptKillCallsAtStart ?? coordinator.crossShardRunner.scriptKillCallCount
        if isScript { scriptKillCallsAtStart = killCalls }
        phase = .executing(attempt, view)
        coordinator.crossShardRunner.run(command, rows: view, killCalls: killCalls) { [self] result in
            phase = .fetchingRows(attempt, view)
            if isScriptKilled, result?.writes.isEmpty != false || view.isDryRun {
                view.failAllReads(.finalReply(.scriptError(Procedure.scriptKilledError)))
            }
            guard view.isDryRun else { return handleExecutionResult(result, view, attempt) }
            view.fetchKeysAssumedAbsent { [self] in executeAtCoordinator(on: view, attempt) }
        }
    }

    private func handleExecutionResult(_ result: CrossShardResult?, _ view: CrossShardRowView, _ attempt: TransactionAttempt) {
        phase = .awaitingShards(attempt)
        // Stop watching for `SCRIPT KILL` between executions: it applies to a running script, and not to one that waits for a retry.
        if !isScriptKilled { scriptKillCallsAtStart = nil }
        if view.readFailure == nil { view.dropUnusedPrefetchedKeys() }
        keysUsedSoFar.formUnion(view.keysRequestedByCommand)
        usesWholeKeyspace = usesWholeKeyspace || view.hasQueriedWholeKeyspace || result?.writes.contains(where: \.isFlush) == true
        guard let result, view.readFailure == nil else {
            return handleAttemptFailure(
                view.readFailure ?? .finalReply(.failed(.unavailable("the rows can't be read now: nothing happened"))), releasing: attempt)
        }
        if isScript { isExpectedReadOnly = result.writes.isEmpty }
        coordinator.recordScriptRun(command, hasWritten: !result.writes.isEmpty)
        if onUnexpectedScriptWrite == nil { coordinator.startQueuedReadOnlyCalls(ofScript: command) }
        guard result.writes.isEmpty || !tryRequeueAsWrite() else { return }
        // A command that wrote nothing needs no commit, only a check that the data it read is unchanged. After repeated conflicts it is
        // committed like a write anyway, unless it has watched keys: a shard would refuse the prepare if one of those had changed.
        guard !result.writes.isEmpty || readNeedsTwoPhaseCommit && view.readsNeedValidation && command.watchedKeys.isEmpty else {
            return view.validateReads { [self] attemptFailure in
                attempt.releaseLocks()
                if let attemptFailure { handleAttemptFailure(attemptFailure) } else { finish(.outcome(result.outcome)) }
            }
        }
        if let text = view.clockSkewError(forWrites: result.writes) {
            return handleAttemptFailure(.finalReply(.failed(.unavailable(text))), releasing: attempt)
        }
        let parts: [String: TransactionAttempt.ShardTransaction] = view.transactionsToPrepare(
            for: result, watched: command.watchedKeys)
        let hasWritten = !result.writes.isEmpty
        lockIfShardsAvailable([:], attempt, checking: Array(parts.keys)) { [self] in
            attempt.prepareAndCommit(
                parts, mayWait: false, committed: { [self] _ in finish(.outcome(result.outcome), hasWritten: hasWritten) }
            ) {
                [self] attemptFailure in
                // The outcome `transaction(nil)` means that a watched key has changed. Retry as after a conflict: the next execution sees
                // the change, and produces the command's own reply for that case.
                if case .finalReply(.outcome(.transaction(nil))) = attemptFailure {
                    handleAttemptFailure(.conflict)
                } else {
                    handleAttemptFailure(attemptFailure)
                }
            }
        }
    }

    // MARK: Locking, retrying and finishing

    private func tryRequeueAsWrite() -> Bool {
        guard let onUnexpectedScriptWrite, !coordinator.isPresumedReadOnlyScript(command) else { return false }
        if let attempt = phase.attempt, !attempt.hasSentPrepares { attempt.releaseLocks() }
        coordinator.unregister(task: coordinatorTaskID)
        onUnexpectedScriptWrite()
        return true
    }

    /// Checks that the shards answer, takes the locks, and calls `then`. On a failure it releases the locks, and retries or fails the
    /// command instead. `others` are shards that get no lock but will get a prepare, so they have to answer too.
    private func lockIfShardsAvailable(
        _ locks: [String: ReadWriteSet], _ attempt: TransactionAttempt, checking others: [String] = [], then: @escaping () -> Void
    ) {
        if !locks.isEmpty { coordinator.transactionCounts.pessimisticAttempts += 1 }
        // Before a command on all keys, such as `FLUSHALL`, send every shard a test read. If one shard were down, the undecided transaction
        // would keep all keys of the other shards locked.
        coordinator.shardLinks.checkShardsRespond(Set(locks.keys).union(others).sorted(), alwaysProbes: usesWholeKeyspace) {
            [self] failure in
            if let failure { return handleAttemptFailure(TransactionAttemptFailure(failure), releasing: attempt) }
            phase = .awaitingLocks(attempt)
            attempt.acquireLocks(locks) { [self] attemptFailure in
                phase = .awaitingShards(attempt)
                if let attemptFailure { handleAttemptFailure(attemptFailure, releasing: attempt) } else { then() }
            }
        }
    }

    private func handleAttemptFailure(_ attemptFailure: TransactionAttemptFailure, releasing attempt: TransactionAttempt) {
        attempt.releaseLocks()
        handleAttemptFailure(attemptFailure)
    }

    private func handleAttemptFailure(_ attemptFailure: TransactionAttemptFailure) {
        let isOver = attemptCount >= Self.guaranteedAttemptCount && coordinator.clock.now() >= deadline
        switch attemptFailure {
        case .finalReply(let reply) where reply.isTooLarge && !mayWrite && readNeedsTwoPhaseCommit && !mustRunAtCoordinator:
            mustRunAtCoordinator = true
            beginAttempt()
        case .finalReply(let reply): finish(reply)
        case .conflict:
            conflictCount += 1
            coordinator.transactionCounts.conflicts += 1
            if isOver {
                finish(.failed(.busy("other commands have used its keys again and again: nothing happened")))
            } else {
                beginAttempt()
            }
        case .unresponsiveShards(let shards):
            onUnresponsiveShard.take()?()
            if let attempt = phase.attempt { phase = .awaitingUnresponsiveShard(attempt) }
            guard !isOver else { return finish(.shardNotAnswering) }
            coordinator.shardLinks.checkShardsRespond(shards) { [self] failure in if let failure { finish(failure) } else { beginAttempt() }
            }
        case .retryLater(let reply):
            if case .failed(.busy) = reply, mayWrite { wasBlockedByScript = true }
            // Keep retrying for `keyHandOverTimeout` after the first refusal, even past the command's deadline. The command may have spent
            // all its time in a queue, and moving keys need a moment to reach their new shard.
            let since = firstRefusedAt ?? coordinator.clock.now()
            firstRefusedAt = since
            guard !isOver || coordinator.clock.now() < since + coordinator.keyHandOverTimeout else { return finish(reply) }
            coordinator.clock.runAfter(RouterClock.keyHandOverRetryDelay * Int64(min(attemptCount, 10))) { [self] in beginAttempt() }
        }
    }

    private func finish(_ reply: ServiceReply, hasWritten: Bool = false) {
        coordinator.unregister(task: coordinatorTaskID)
        switch reply {
        case .outcome where hasWritten: coordinator.transactionCounts.committed += 1
        case .failed, .outcome(.failed): coordinator.transactionCounts.failed += 1
        case .outcome: coordinator.transactionCounts.succeededReadOnly += 1
        }
        completion(mayWrite ? reply : reply.withIndeterminateAsUnavailable)
    }
}
