import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out one command across shards, in as many attempts as it takes. It is optimistic: only attempts after a conflict lock their keys
/// up front. A command that splits into independent parts is sent to the shards as those parts. Any other is executed at the coordinator,
/// on rows fetched from the shards, and only the resulting writes are sent.
final class CrossShardCommand: CoordinatedTask {
    /// A command gets at least this many attempts, even after its deadline.
    private static let attemptsMin: Int = 4
    /// After this many conflicts, a command locks whole shards. Locks on single keys do not help a script that uses different keys in each
    /// attempt.
    private static let conflictsBeforeLockingShards: Int = 4

    let startedAt: Instant
    /// Called when the command begins to wait for a shard that does not answer.
    var onSilence: (() -> Void)?
    /// Called instead of `completion` if a script that was expected to be read-only turns out to write. The coordinator then queues it as a
    /// write. Nil for all other commands.
    var onWriting: (() -> Void)?
    private let connection: ConnectionID
    private let command: Command
    private let coordinator: Coordinator
    private let completion: (ServiceReply) -> Void
    private let deadline: Instant
    /// The keys that the command declares, and any further keys that it has used in earlier attempts.
    private var keys: Set<Key>
    private var concernsAllKeys: Bool
    private var attemptCount: Int = 0
    private var conflictCount: Int = 0
    /// Whether the command has to be executed at the coordinator, although it could be split by shard. That is so if a read's answer was
    /// too large for the reply to a prepare, or if a shard's feature level is too low for the command. Execution at the coordinator avoids
    /// both problems, since the shards then only read and write rows.
    private var mustRunAtCoordinator: Bool = false
    /// Whether a leader has refused a prepare as busy, as it does while a running script has reserved one of the keys. Later attempts then
    /// lock their keys first, since a lock request waits for the script instead of being refused.
    private var wasBlockedByScript: Bool = false
    private var firstRefusedAt: Instant?
    private var longestRunTime: TimeSpan = .zero
    /// Whether the command is expected only to read, so that shared locks are enough. That holds for a read command, and for a script whose
    /// recent executions wrote nothing.
    private var onlyReads: Bool
    /// How many `SCRIPT KILL`s the script engine had received when this script started. If that count has changed, the script is killed.
    private var killCountAtStart: Int?
    /// How long an execution at the coordinator may block its thread on a shard that does not answer. It is then abandoned and retried with
    /// twice this timeout, since the shard may just be busy with a long read.
    private var silenceMax: TimeSpan = ShardLinks.silenceMax
    private var taskNumber: UInt64 = 0
    private var attempt: TransactionAttempt?
    /// The shards' rows on which the coordinator is executing the command. Nil while no such execution is in progress.
    private var view: CrossShardView?
    private var waitReason: Wait.Reason = .shards

    init(_ command: Command, of connection: ConnectionID, _ coordinator: Coordinator, completion: @escaping (ServiceReply) -> Void) {
        // Switch the command to the Redis-compatible behaviour that feature level 3 added (`Corrections`). A shard's leader normally does
        // that. It is safe here, since only shards at level 3 or higher take part in two-phase commits.
        self.command = Corrections.applied(to: command)
        self.connection = connection
        self.coordinator = coordinator
        self.completion = completion
        startedAt = coordinator.clock.now()
        deadline = startedAt + coordinator.requestTimeout
        keys = Set(command.usedKeys)
        concernsAllKeys = command.concernsAllKeys
        onlyReads = if case .query = command { true } else { coordinator.isReadOnlyScript(command) }
    }

    var wait: Wait {
        Wait(.coordinator, for: waitReason, age: coordinator.clock.now() - startedAt, key: command.usedKeys.first, connection: connection)
    }

    private var mayWrite: Bool { if case .mutation = command { true } else { false } }
    private var isScript: Bool { if case .mutation(.procedure) = command { true } else { false } }
    private var isKilled: Bool { killCountAtStart.map { $0 != coordinator.port.killCount } ?? false }

    /// Whether the next attempt locks its keys before it reads or prepares. A write does so after one conflict. A read does so only after
    /// two, since locks are written to the log, which a read otherwise avoids.
    private var locksFirst: Bool { wasBlockedByScript || conflictCount >= (onlyReads ? 2 : 1) }

    /// Whether a read goes through two-phase commit like a write, as the last resort after three conflicts. Even under locks, the check
    /// that its keys are unchanged can fail every time: a hash field may expire, or a shard may no longer know whether an absent key
    /// existed briefly. Only a prepare then makes the read atomic.
    private var preparesRead: Bool { conflictCount >= 3 }

    func begin() {
        taskNumber = coordinator.registerTask(self)
        beginAttempt()
    }

    func tick() {
        guard let attempt else { return }
        attempt.renew()
        if onSilence != nil, Set(keys.compactMap(attempt.layout.servingShard)).contains(where: coordinator.links.isSilent) {
            onSilence.take()?()
        }
        guard let view else { return }
        if isScript, coordinator.clock.now() - startedAt >= coordinator.timeMax {
            let time = Int(coordinator.timeMax.milliseconds)
            view.abandon(.final(.scriptError("ERR the script has run for \(time) ms with its reads of other shards: nothing was written")))
        } else if isKilled {
            view.abandon(.final(.scriptError(Procedure.killedText)))
        } else if case let silent = view.silentShards(awaitedFor: silenceMax), !silent.isEmpty {
            silenceMax = silenceMax * 2
            view.abandon(.silentShards(silent))
        }
    }

    private func beginAttempt() {
        guard !isKilled else { return finish(.scriptError(Procedure.killedText)) }
        guard !requeueIfWriter() else { return }
        attemptCount += 1
        waitReason = .shards
        let attempt = TransactionAttempt(coordinator)
        self.attempt = attempt
        if command.usedKeys.isEmpty { keys.insert(attempt.layout.firstKey) }
        attempt.layout.locate(concernsAllKeys ? nil : keys) { [self] failure in
            if let failure { return finish(failure) }
            if !mustRunAtCoordinator, let whole = command.asTransaction, let parts = SplitTransaction(whole, attempt.layout) {
                mayWrite || preparesRead
                    ? write(parts, attempt) : coordinator.commitSender.awaitCommits(of: command.usedKeys) { [self] in read(parts, attempt) }
            } else {
                coordinator.commitSender.awaitCommits(of: command.usedKeys) { [self] in
                    lock(locksForRun(attempt.layout), attempt) { [self] in run(attempt) }
                }
            }
        }
    }

    // MARK: Commands that split into independent parts, one for each shard

    private func write(_ parts: SplitTransaction, _ attempt: TransactionAttempt) {
        let transactions: [String: Transaction] = parts.transactions
        let last: String? = transactions.keys.max()
        let ranges: [String: [KeyBounds]] = concernsAllKeys ? attempt.layout.rangesByShard : [:]
        // The last shard in name order needs no separate lock request, since its prepare is allowed to wait for locked keys. The exception
        // is a key that a running script has reserved: only a lock request waits for that.
        let locks: [String: ReadWriteSet] =
            locksFirst
            ? transactions.filter { $0.key != last || wasBlockedByScript }.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:]
        lock(locks, attempt, checking: Array(transactions.keys)) { [self] in
            let prepared: [String: TransactionAttempt.ShardTransaction] = Dictionary(
                uniqueKeysWithValues: transactions.map { ($0, ($1, ranges[$0] ?? [])) })
            attempt.commit(prepared, mayWait: true, committed: { [self] in finish(parts, $0) }, failed: handleSetback)
        }
    }

    private func read(_ parts: SplitTransaction, _ attempt: TransactionAttempt) {
        let transactions: [String: Transaction] = parts.transactions
        lock(locksFirst ? transactions.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:], attempt) { [self] in
            let reads: [String: PartRead] = transactions.mapValues { transaction in
                var read = PartRead()
                read.holder = attempt.hasLocks ? attempt.id : nil
                read.transaction = transaction
                read.keys = Command.query(.transaction(transaction)).keys.all
                return read
            }
            ConsistentRead(links: coordinator.links) { [self] in handleSetback($0, releasing: attempt) }.read(reads) { [self] answers in
                attempt.release()
                finish(parts, answers.mapValues(\.outcomes))
            }
        }
    }

    private func finish(_ parts: SplitTransaction, _ outcomes: [String: [Outcome]]) {
        guard let merged = parts.merged(outcomes) else {
            return finish(.failed(.indeterminate("a shard's answer does not fit the command")))
        }
        finish(.outcome(command.outcome(ofParts: merged)), hasWritten: mayWrite)
    }

    // MARK: Commands that the coordinator executes on fetched rows

    private func locksForRun(_ layout: ShardLayout) -> [String: ReadWriteSet] {
        guard locksFirst else { return [:] }
        if concernsAllKeys { return layout.rangesByShard.mapValues { _ in .allKeys(isExclusive: !onlyReads) } }
        var grouped: [String: [Key]] = [:]
        for key in keys { if let shard = layout.servingShard(of: key) { grouped[shard, default: []].append(key) } }
        let takesAllKeys: Bool = conflictCount >= Self.conflictsBeforeLockingShards
        return grouped.mapValues { takesAllKeys ? .allKeys(isExclusive: !onlyReads) : ReadWriteSet($0, isExclusive: !onlyReads) }
    }

    private func run(_ attempt: TransactionAttempt) {
        let named: [Key] = command.usedKeys
        // A script that is expected to be read-only is restarted as a write before it changes anything. So its view is only for reading.
        let view = CrossShardView(
            attempt, coordinator.links, firstKey: named.first, mayGuess: isScript, isForWrite: mayWrite && onWriting == nil)
        self.view = view
        // Before the execution starts, fetch the declared keys and those that earlier attempts have used. The executing thread then need
        // not block on them.
        view.find(named, andProbably: keys.subtracting(named).sorted { $0.precedes($1) }) { [self] in run(on: view, attempt) }
    }

    private func run(on view: CrossShardView, _ attempt: TransactionAttempt) {
        guard view.failure == nil else { return handleRunResult(nil, view, attempt) }
        let runsSince: Instant = coordinator.clock.now()
        if isScript { killCountAtStart = killCountAtStart ?? coordinator.port.killCount }
        waitReason = .run
        coordinator.port.run(command, rows: view) { [self] result in
            longestRunTime = max(longestRunTime, coordinator.clock.now() - runsSince)
            waitReason = .shards
            if isKilled, result?.writes.isEmpty != false || view.hasGuessed { view.abandon(.final(.scriptError(Procedure.killedText))) }
            guard view.hasGuessed else { return handleRunResult(result, view, attempt) }
            view.fetchGuessedKeys { [self] in run(on: view, attempt) }
        }
    }

    private func handleRunResult(_ result: CrossShardResult?, _ view: CrossShardView, _ attempt: TransactionAttempt) {
        self.view = nil
        // Stop watching for `SCRIPT KILL` between executions: it applies to a running script, and not to one that waits for a retry.
        if !isKilled { killCountAtStart = nil }
        if view.failure == nil { view.forgetUnusedKeys() }
        keys.formUnion(view.wantedKeys)
        concernsAllKeys = concernsAllKeys || view.listsKeys || result?.writes.contains(where: \.isFlush) == true
        guard let result, view.failure == nil else {
            return handleSetback(
                view.failure ?? .final(.failed(.unavailable("the rows can't be read now: nothing happened"))), releasing: attempt)
        }
        if isScript { onlyReads = result.writes.isEmpty }
        coordinator.recordScriptRun(command, hasWritten: !result.writes.isEmpty)
        if onWriting == nil { coordinator.startQueuedReaders(like: command) }
        guard result.writes.isEmpty || !requeueIfWriter() else { return }
        // If the command wrote nothing, it is enough to check that its reads are still valid. After repeated conflicts a read is committed
        // like a write instead, unless it has watched keys: the shard would refuse the prepare if one of those had changed.
        guard !result.writes.isEmpty || preparesRead && view.needsValidation && command.watchedKeys.isEmpty else {
            return view.validateReads { [self] setback in
                attempt.release()
                if let setback { handleSetback(setback) } else { finish(.outcome(result.outcome)) }
            }
        }
        if let text = view.clockSkewError(toWriting: result.writes) {
            return handleSetback(.final(.failed(.unavailable(text))), releasing: attempt)
        }
        let parts: [String: TransactionAttempt.ShardTransaction] = view.parts(writing: result.writes, watched: command.watchedKeys)
        let hasWritten: Bool = !result.writes.isEmpty
        lock([:], attempt, checking: Array(parts.keys)) { [self] in
            attempt.commit(parts, mayWait: false, committed: { [self] _ in finish(.outcome(result.outcome), hasWritten: hasWritten) }) {
                [self] setback in
                // The outcome `transaction(nil)` means that a watched key has changed. Retry as after a conflict: the next execution sees
                // the change, and produces the command's own reply for that case.
                if case .final(.outcome(.transaction(nil))) = setback { handleSetback(.conflict) } else { handleSetback(setback) }
            }
        }
    }

    // MARK: Locking, retrying and finishing

    private func requeueIfWriter() -> Bool {
        guard let onWriting, !coordinator.isReadOnlyScript(command) else { return false }
        if attempt?.hasPrepared == false { attempt?.release() }
        coordinator.unregister(task: taskNumber)
        onWriting()
        return true
    }

    /// Checks that the shards answer, takes the locks, and calls `then`. On a failure it releases the locks, and retries or fails the
    /// command instead. `others` are shards that get no lock but will get a prepare, so they have to answer too.
    private func lock(
        _ locks: [String: ReadWriteSet], _ attempt: TransactionAttempt, checking others: [String] = [], then: @escaping () -> Void
    ) {
        if !locks.isEmpty { coordinator.counts.lockWaits += 1 }
        // Before a command on all keys, such as `FLUSHALL`, send every shard a test read. If one shard were down, the undecided transaction
        // would keep all keys of the other shards locked.
        coordinator.links.checkAvailability(Set(locks.keys).union(others).sorted(), asksAll: concernsAllKeys) { [self] failure in
            if let failure { return handleSetback(Setback(failure), releasing: attempt) }
            waitReason = .locks
            attempt.lock(locks, runTime: longestRunTime) { [self] setback in
                waitReason = .shards
                if let setback { handleSetback(setback, releasing: attempt) } else { then() }
            }
        }
    }

    private func handleSetback(_ setback: Setback, releasing attempt: TransactionAttempt) {
        attempt.release()
        handleSetback(setback)
    }

    private func handleSetback(_ setback: Setback) {
        let isOver: Bool = attemptCount >= Self.attemptsMin && coordinator.clock.now() >= deadline
        switch setback {
        case .final(let reply) where reply.isTooLarge && !mayWrite && preparesRead && !mustRunAtCoordinator:
            mustRunAtCoordinator = true
            beginAttempt()
        case .final(let reply) where reply == .failed(.featureLevelNotReached(.v4)) && !mustRunAtCoordinator:
            mustRunAtCoordinator = true
            beginAttempt()
        case .final(let reply): finish(reply)
        case .conflict:
            conflictCount += 1
            coordinator.counts.conflicts += 1
            if isOver {
                finish(.failed(.busy("other commands have used its keys again and again: nothing happened")))
            } else {
                beginAttempt()
            }
        case .silentShards(let shards):
            onSilence.take()?()
            waitReason = .silentShard
            guard !isOver else { return finish(.shardNotAnswering) }
            coordinator.links.checkAvailability(shards) { [self] failure in if let failure { finish(failure) } else { beginAttempt() } }
        case .retryLater(let reply):

            if case .failed(.busy) = reply, mayWrite { wasBlockedByScript = true }
            // Even past the command's deadline, keep retrying for `keyHandOverTimeout` after the first refusal, so that moving keys can
            // reach their new shard. The command may have used up its own time in a queue.
            let since: Instant = firstRefusedAt ?? coordinator.clock.now()
            firstRefusedAt = since
            guard !isOver || coordinator.clock.now() < since + coordinator.handOverWaitMax else { return finish(reply) }
            coordinator.clock.runAfter(RouterClock.retryDelay * Int64(min(attemptCount, 10))) { [self] in beginAttempt() }
        }
    }

    private func finish(_ reply: ServiceReply, hasWritten: Bool = false) {
        coordinator.unregister(task: taskNumber)
        switch reply {
        case .belowTransactionLevel: break
        case .outcome where hasWritten: coordinator.counts.committed += 1
        case .failed, .outcome(.failed): coordinator.counts.failed += 1
        case .outcome: coordinator.counts.readOnly += 1
        }
        completion(mayWrite ? reply : reply.adjustedForLoggedRead)
    }
}
