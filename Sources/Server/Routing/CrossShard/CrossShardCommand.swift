import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out one command across shards, in as many attempts as it takes. It is optimistic: the first attempt takes no locks beforehand,
/// and attempts after a conflict do. A command that can be split by shard is sent as it is. Any other needs a *run*: it is executed here,
/// on rows fetched from the shards, and only its effects are sent.
final class CrossShardCommand: CoordinatedTask {
    /// A command gets at least this many attempts, even after its deadline.
    private static let attemptsMin: Int = 4
    /// After this many conflicts, a command locks whole shards. Locks on single keys do not help a script that uses other keys each time.
    private static let conflictsBeforeLockingShards: Int = 4

    let startedAt: Instant
    /// Called when the command begins to wait for a shard that does not answer.
    var onSilence: (() -> Void)?
    /// Set for a script that has bypassed the `KeyQueues` because it was expected only to read. It is called instead of the completion once
    /// the script is known to write.
    var onWriting: (() -> Void)?
    private let connection: ConnectionID
    private let command: Command
    private let coordinator: Coordinator
    private let completion: (ServiceReply) -> Void
    private let deadline: Instant
    /// The keys that the command names, and those that its runs have used.
    private var keys: Set<Key>
    private var concernsAllKeys: Bool
    private var attemptCount: Int = 0
    private var conflictCount: Int = 0
    /// Whether the command has to be executed here even though it can be split by shard. That is so if a read's answer did not fit into a
    /// vote, or if a shard's feature level is too low for its commands. A run avoids both, since it reads and writes only rows.
    private var mustRunAtCoordinator: Bool = false
    /// Whether a leader has refused a prepare as busy, as it does while a script claims one of the keys. Later attempts then lock first,
    /// since a lock request waits for the script instead of being refused.
    private var wasBlockedByScript: Bool = false
    private var firstRefusedAt: Instant?
    private var longestRunTime: TimeSpan = .zero
    /// Whether the command is expected only to read, so that shared locks are enough: its last run wrote nothing, or it is known not to
    /// write.
    private var onlyReads: Bool
    /// The script engine's count of `SCRIPT KILL`s when the script began to run. A different count means that it has been killed.
    private var killCountAtStart: Int?
    /// How long a run may keep its thread while it waits for an unresponsive shard. The limit doubles each time that it is hit, since the
    /// read may just be long.
    private var silenceMax: TimeSpan = ShardLinks.silenceMax
    private var taskNumber: UInt64 = 0
    private var attempt: TransactionAttempt?
    /// The rows on which the command is being executed. Nil except during a run.
    private var view: CrossShardView?
    private var waitReason: Wait.Reason = .shards

    init(_ command: Command, of connection: ConnectionID, _ coordinator: Coordinator, completion: @escaping (ServiceReply) -> Void) {
        // The corrections need feature level 3, which every participant of a transaction has. So they can be applied here.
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

    /// Whether the next attempt takes locks before it reads or prepares. A read tolerates one more conflict than a write, since locks cost
    /// log entries, and a read needs none otherwise.
    private var locksFirst: Bool { wasBlockedByScript || conflictCount >= (onlyReads ? 2 : 1) }

    /// Whether a read is prepared and committed like a write, as the last resort. Even under locks its check can fail each time: a field
    /// may expire, or a table may have forgotten which keys it has created. Only a prepare then gives the read a single instant.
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

    // MARK: Commands whose parts are independent

    private func write(_ parts: SplitTransaction, _ attempt: TransactionAttempt) {
        let transactions: [String: Transaction] = parts.transactions
        let last: String? = transactions.keys.max()
        let ranges: [String: [KeyBounds]] = concernsAllKeys ? attempt.layout.rangesByShard : [:]
        // The last shard needs no lock, since its prepare may wait for locked keys. A prepare can't wait for a script's claim, though.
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

    // MARK: Commands that read before they write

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
        // A script with `onWriting` is restarted before it writes anything, so this view is only for reading.
        let view = CrossShardView(
            attempt, coordinator.links, firstKey: named.first, mayGuess: isScript, isForWrite: mayWrite && onWriting == nil)
        self.view = view
        // Fetch the declared keys, and those that earlier attempts have used, before the run, so that no thread waits for them.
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
        // Forget the count between runs: `SCRIPT KILL` applies to a running script, and not to one that waits for its next attempt.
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
        // A run without writes only needs its reads checked. With watched keys that holds even for `preparesRead`, since the prepare would
        // be refused for a watched key that the run has found changed.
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
                // A watched key has changed. Retry as after a conflict: the next run sees the change, and gives the reply that this command
                // has for it.
                if case .final(.outcome(.transaction(nil))) = setback { handleSetback(.conflict) } else { handleSetback(setback) }
            }
        }
    }

    // MARK: Attempts

    private func requeueIfWriter() -> Bool {
        guard let onWriting, !coordinator.isReadOnlyScript(command) else { return false }
        if attempt?.hasPrepared == false { attempt?.release() }
        coordinator.unregister(task: taskNumber)
        onWriting()
        return true
    }

    /// Checks that the shards answer, takes the locks, and calls `then`. On a failure it releases the attempt and handles the setback
    /// instead. `others` are further shards to check, because they will get a prepare.
    private func lock(
        _ locks: [String: ReadWriteSet], _ attempt: TransactionAttempt, checking others: [String] = [], then: @escaping () -> Void
    ) {
        if !locks.isEmpty { coordinator.counts.lockWaits += 1 }
        // A command on all keys needs a fresh answer from every shard. If one were down, the prepares would keep all keys of the others
        // locked.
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
            // Even past its deadline, a command is retried for as long as a hand-over may take, counted from its first refusal. It may have
            // spent its time in a queue.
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
