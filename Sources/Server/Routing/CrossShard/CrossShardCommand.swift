import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Carries out one command across shards, in as many attempts as it takes. It hopes that no other command is in its way, and after a conflict
/// it locks first.
final class CrossShardCommand: CoordinatedTask {
    /// A command gets this many, however long they take.
    private static let attemptsMin: Int = 4
    /// A script that meets other keys each time gets whole shards after this many conflicts.
    private static let conflictsBeforeAllKeys: Int = 4

    let startedAt: Instant
    /// Called when the command begins to wait for a shard that does not answer.
    var onSilence: (() -> Void)?
    /// Set for a script that has passed the lines as a reader. It is called in place of the completion once the script is known to write.
    var onWriting: (() -> Void)?
    private let connection: ConnectionID
    private let command: Command
    private let coordinator: Coordinator
    private let completion: (ServiceReply) -> Void
    private let deadline: Instant
    /// Those that the command names, and those that its runs have used.
    private var keys: Set<Key>
    private var concernsAllKeys: Bool
    private var attemptCount: Int = 0
    private var conflictCount: Int = 0
    /// The answer of a read has not fit into a vote, or a shard is below the feature level of its part. A run reads and writes only rows.
    private var needsRun: Bool = false
    /// A leader has refused a prepare, as it does while a script claims a key. Only a lock waits for a script.
    private var hasMetScript: Bool = false
    private var firstRefusedAt: Instant?
    private var runTime: TimeSpan = .zero
    /// The last run has written nothing, or the script is known not to write.
    private var onlyReads: Bool
    /// The engine's count of kills when the script first ran.
    private var killCount: Int?
    /// How long a read of a silent shard may keep a thread. It doubles, since the read may just be long.
    private var silenceMax: TimeSpan = ShardLinks.silenceMax
    private var taskNumber: UInt64 = 0
    private var attempt: Attempt?
    /// Set during a run.
    private var view: CrossShardView?
    private var waitsFor: Wait.Reason = .shards

    init(_ command: Command, of connection: ConnectionID, _ coordinator: Coordinator, completion: @escaping (ServiceReply) -> Void) {
        // Every participant has feature level 3.
        self.command = Corrections.applied(to: command)
        self.connection = connection
        self.coordinator = coordinator
        self.completion = completion
        startedAt = coordinator.clock.now()
        deadline = startedAt + coordinator.requestTimeout
        keys = Set(command.usedKeys)
        concernsAllKeys = command.concernsAllKeys
        onlyReads = if case .query = command { true } else { coordinator.isReader(command) }
    }

    var wait: Wait {
        Wait(.coordinator, for: waitsFor, age: coordinator.clock.now() - startedAt, key: command.usedKeys.first, connection: connection)
    }

    private var mayWrite: Bool { if case .mutation = command { true } else { false } }
    private var isScript: Bool { if case .mutation(.procedure) = command { true } else { false } }
    private var isKilled: Bool { killCount.map { $0 != coordinator.port.killCount } ?? false }

    /// Locks cost entries, which a read has none of otherwise.
    private var locksFirst: Bool { hasMetScript || conflictCount >= (onlyReads ? 2 : 1) }

    /// Locks keep no field from expiring, and a table may have forgotten which keys it has made. Then the check of a read fails each time,
    /// and only a prepare gives it one instant.
    private var preparesRead: Bool { conflictCount >= 3 }

    func begin() {
        taskNumber = coordinator.begin(self)
        beginAttempt()
    }

    func tick() {
        guard let attempt else { return }
        attempt.renew()
        if onSilence != nil, Set(keys.compactMap(attempt.layout.holder)).contains(where: coordinator.links.isSilent) { onSilence.take()?() }
        guard let view else { return }
        if isScript, coordinator.clock.now() - startedAt >= coordinator.timeMax {
            let time = Int(coordinator.timeMax.milliseconds)
            view.abandon(.final(.scriptError("ERR the script has run for \(time) ms with its reads of other shards: nothing was written")))
        } else if isKilled {
            view.abandon(.final(.scriptError(Procedure.killedText)))
        } else if case let silent = view.silentShards(awaitedFor: silenceMax), !silent.isEmpty {
            silenceMax = silenceMax * 2
            view.abandon(.silent(silent))
        }
    }

    private func beginAttempt() {
        guard !isKilled else { return finish(.scriptError(Procedure.killedText)) }
        guard !returnsToLines() else { return }
        attemptCount += 1
        waitsFor = .shards
        let attempt = Attempt(coordinator)
        self.attempt = attempt
        if command.usedKeys.isEmpty { keys.insert(attempt.layout.firstKey) }
        attempt.layout.locate(concernsAllKeys ? nil : keys) { [self] failure in
            if let failure { return finish(failure) }
            if !needsRun, let whole = command.asTransaction, let parts = ShardParts(whole, attempt.layout) {
                mayWrite || preparesRead
                    ? write(parts, attempt) : coordinator.decisions.awaitCommits(of: command.usedKeys) { [self] in read(parts, attempt) }
            } else {
                coordinator.decisions.awaitCommits(of: command.usedKeys) { [self] in
                    lock(locks(attempt.layout), attempt) { [self] in run(attempt) }
                }
            }
        }
    }

    // MARK: Commands whose parts are independent

    private func write(_ parts: ShardParts, _ attempt: Attempt) {
        let transactions: [String: Transaction] = parts.transactions
        let last: String? = transactions.keys.max()
        let ranges: [String: [KeyBounds]] = concernsAllKeys ? attempt.layout.ranges : [:]
        // The last prepare waits by itself, except for a script.
        let locks: [String: ReadWriteSet] =
            locksFirst ? transactions.filter { $0.key != last || hasMetScript }.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:]
        lock(locks, attempt, checking: Array(transactions.keys)) { [self] in
            let prepared: [String: Attempt.Part] = Dictionary(uniqueKeysWithValues: transactions.map { ($0, ($1, ranges[$0] ?? [])) })
            attempt.commit(prepared, mayWait: true, committed: { [self] in finish(parts, $0) }, failed: failed)
        }
    }

    private func read(_ parts: ShardParts, _ attempt: Attempt) {
        let transactions: [String: Transaction] = parts.transactions
        lock(locksFirst ? transactions.mapValues { ReadWriteSet(.query(.transaction($0))) } : [:], attempt) { [self] in
            let reads: [String: PartRead] = transactions.mapValues { transaction in
                var read = PartRead()
                read.holder = attempt.hasLocks ? attempt.id : nil
                read.transaction = transaction
                read.keys = Command.query(.transaction(transaction)).keys.all
                return read
            }
            InstantRead(links: coordinator.links) { [self] in failed($0, releasing: attempt) }.read(reads) { [self] answers in
                attempt.release()
                finish(parts, answers.mapValues(\.outcomes))
            }
        }
    }

    private func finish(_ parts: ShardParts, _ outcomes: [String: [Outcome]]) {
        guard let merged = parts.merged(outcomes) else {
            return finish(.failed(.indeterminate("a shard's answer does not fit the command")))
        }
        finish(.outcome(command.outcome(ofParts: merged)), hasWritten: mayWrite)
    }

    // MARK: Commands that read before they write

    private func locks(_ layout: ShardLayout) -> [String: ReadWriteSet] {
        guard locksFirst else { return [:] }
        if concernsAllKeys { return layout.ranges.mapValues { _ in .allKeys(isExclusive: !onlyReads) } }
        var grouped: [String: [Key]] = [:]
        for key in keys { if let shard = layout.holder(of: key) { grouped[shard, default: []].append(key) } }
        let takesAllKeys: Bool = conflictCount >= Self.conflictsBeforeAllKeys
        return grouped.mapValues { takesAllKeys ? .allKeys(isExclusive: !onlyReads) : ReadWriteSet($0, isExclusive: !onlyReads) }
    }

    private func run(_ attempt: Attempt) {
        let named: [Key] = command.usedKeys
        // A script with `onWriting` starts again before it writes.
        let view = CrossShardView(
            attempt, coordinator.links, firstKey: named.first, mayGuess: isScript, isForWrite: mayWrite && onWriting == nil)
        self.view = view
        // No thread waits for the keys that the command names, or that earlier attempts have used.
        view.find(named, andProbably: keys.subtracting(named).sorted { $0.precedes($1) }) { [self] in run(on: view, attempt) }
    }

    private func run(on view: CrossShardView, _ attempt: Attempt) {
        guard view.failure == nil else { return ran(nil, view, attempt) }
        let runsSince: Instant = coordinator.clock.now()
        if isScript { killCount = killCount ?? coordinator.port.killCount }
        waitsFor = .run
        coordinator.port.run(command, rows: view) { [self] result in
            runTime = max(runTime, coordinator.clock.now() - runsSince)
            waitsFor = .shards
            if isKilled, result?.writes.isEmpty != false || view.hasGuessed { view.abandon(.final(.scriptError(Procedure.killedText))) }
            guard view.hasGuessed else { return ran(result, view, attempt) }
            view.findGuessed { [self] in run(on: view, attempt) }
        }
    }

    private func ran(_ result: CrossShardResult?, _ view: CrossShardView, _ attempt: Attempt) {
        self.view = nil
        // `SCRIPT KILL` means a script that runs, and not one that waits for its next attempt.
        if !isKilled { killCount = nil }
        if view.failure == nil { view.forgetUnused() }
        keys.formUnion(view.wantedKeys)
        concernsAllKeys = concernsAllKeys || view.listsKeys || result?.writes.contains(where: \.isFlush) == true
        guard let result, view.failure == nil else {
            return failed(view.failure ?? .final(.failed(.unavailable("the rows can't be read now: nothing happened"))), releasing: attempt)
        }
        if isScript { onlyReads = result.writes.isEmpty }
        coordinator.record(command, hasWritten: !result.writes.isEmpty)
        if onWriting == nil { coordinator.releaseReaders(like: command) }
        guard result.writes.isEmpty || !returnsToLines() else { return }
        // A prepare would be refused for a watched key that the run has found changed.
        guard !result.writes.isEmpty || preparesRead && view.needsCheck && command.watchedKeys.isEmpty else {
            return view.check { [self] setback in
                attempt.release()
                if let setback { failed(setback) } else { finish(.outcome(result.outcome)) }
            }
        }
        if let text = view.clockObjection(toWriting: result.writes) {
            return failed(.final(.failed(.unavailable(text))), releasing: attempt)
        }
        let parts: [String: Attempt.Part] = view.parts(writing: result.writes, watched: command.watchedKeys)
        let hasWritten: Bool = !result.writes.isEmpty
        lock([:], attempt, checking: Array(parts.keys)) { [self] in
            attempt.commit(parts, mayWait: false, committed: { [self] _ in finish(.outcome(result.outcome), hasWritten: hasWritten) }) {
                [self] setback in
                // The next run finds that a watched key has changed, and answers in the command's own form.
                if case .final(.outcome(.transaction(nil))) = setback { failed(.conflict) } else { failed(setback) }
            }
        }
    }

    // MARK: Attempts

    private func returnsToLines() -> Bool {
        guard let onWriting, !coordinator.isReader(command) else { return false }
        if attempt?.hasPrepared == false { attempt?.release() }
        coordinator.end(task: taskNumber)
        onWriting()
        return true
    }

    /// Calls `then` unless the attempt fails. `others` are further shards that will get a prepare.
    private func lock(_ locks: [String: ReadWriteSet], _ attempt: Attempt, checking others: [String] = [], then: @escaping () -> Void) {
        if !locks.isEmpty { coordinator.counts.waits += 1 }
        // A prepare of whole shards would keep all their keys locked for one that is down.
        coordinator.links.check(Set(locks.keys).union(others).sorted(), asksAll: concernsAllKeys) { [self] failure in
            if let failure { return failed(Setback(failure), releasing: attempt) }
            waitsFor = .locks
            attempt.lock(locks, runTime: runTime) { [self] setback in
                waitsFor = .shards
                if let setback { failed(setback, releasing: attempt) } else { then() }
            }
        }
    }

    private func failed(_ setback: Setback, releasing attempt: Attempt) {
        attempt.release()
        failed(setback)
    }

    private func failed(_ setback: Setback) {
        let isOver: Bool = attemptCount >= Self.attemptsMin && coordinator.clock.now() >= deadline
        switch setback {
        case .final(let reply) where reply.isTooLarge && !mayWrite && preparesRead && !needsRun:
            needsRun = true
            beginAttempt()
        case .final(let reply) where reply == .failed(.below(.v4)) && !needsRun:
            needsRun = true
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
        case .silent(let shards):
            onSilence.take()?()
            waitsFor = .silentShard
            guard !isOver else { return finish(.behindSilentShard) }
            coordinator.links.check(shards) { [self] failure in if let failure { finish(failure) } else { beginAttempt() } }
        case .again(let reply):

            if case .failed(.busy) = reply, mayWrite { hasMetScript = true }
            // A command that has spent its time in a queue still gets that of a hand-over.
            let since: Instant = firstRefusedAt ?? coordinator.clock.now()
            firstRefusedAt = since
            guard !isOver || coordinator.clock.now() < since + coordinator.handOverMax else { return finish(reply) }
            coordinator.clock.later(RouterClock.retryDelay * Int64(min(attemptCount, 10))) { [self] in beginAttempt() }
        }
    }

    private func finish(_ reply: ServiceReply, hasWritten: Bool = false) {
        coordinator.end(task: taskNumber)
        switch reply {
        case .belowLevel: break
        case .outcome where hasWritten: coordinator.counts.committed += 1
        case .failed, .outcome(.failed): coordinator.counts.failed += 1
        case .outcome: coordinator.counts.read += 1
        }
        completion(mayWrite ? reply : reply.ofLoggedRead)
    }
}
