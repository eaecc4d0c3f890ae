import Commands
import Paxos
import Replica
import Rows
import ShardState

/// Carries out one command across shards, in as many attempts as it takes. It hopes that no other command is in its way, and after a conflict
/// it locks first.
final class CrossShardCommand {
    /// A command gets this many, however long they take.
    private static let attemptsMin: Int = 4
    /// A script that meets other keys each time gets whole shards after this many conflicts.
    private static let conflictsBeforeAllKeys: Int = 4
    /// How long locks last besides the time of the run. They keep others waiting if this node fails.
    private static let lockTime: TimeSpan = .milliseconds(1000)
    /// They also last while the later shards are locked, at most so long for each.
    private static let lockingTimeMax: TimeSpan = .milliseconds(500)

    private let command: Command
    private let coordinator: Coordinator
    private let completion: (ServiceReply) -> Void
    private let deadline: Instant
    /// Those that the command names, and those that its runs have used.
    private var keys: Set<Key>
    private var concernsAllKeys: Bool
    private var attemptCount: Int = 0
    private var conflictCount: Int = 0
    /// The answer of a read has not fit into a vote. A run gets the rows beforehand.
    private var needsRun: Bool = false
    private var firstRefusedAt: Instant?
    private var runTime: TimeSpan = .zero
    private var lockingTime: TimeSpan = .zero

    init(_ command: Command, _ coordinator: Coordinator, completion: @escaping (ServiceReply) -> Void) {
        // Every participant has feature level 3.
        self.command = Corrections.applied(to: command)
        (self.coordinator, self.completion, deadline) = (coordinator, completion, coordinator.clock.now() + coordinator.requestTimeout)
        (keys, concernsAllKeys) = (Set(command.usedKeys), command.concernsAllKeys)
    }

    private var mayWrite: Bool { if case .mutation = command { true } else { false } }

    /// Locks cost entries, which a read has none of otherwise.
    private var locksFirst: Bool { conflictCount >= (mayWrite ? 1 : 2) }

    /// Locks keep no field from expiring, and a table may have forgotten which keys it has made. Then the check of a read fails each time,
    /// and only a prepare gives it one instant.
    private var preparesRead: Bool { conflictCount >= 3 }

    func begin() {
        attemptCount += 1
        let attempt: Attempt = Attempt(coordinator)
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
        let (last, ranges): (String?, [String: [KeyBounds]]) = (transactions.keys.max(), concernsAllKeys ? attempt.layout.ranges : [:])
        // The last prepare waits by itself.
        let locks: [String: Footprint] =
            locksFirst ? transactions.filter { $0.key != last }.mapValues { Footprint(.query(.transaction($0))) } : [:]
        lock(locks, attempt, checking: Array(transactions.keys)) { [self] in
            let prepared: [String: Attempt.Part] = Dictionary(uniqueKeysWithValues: transactions.map { ($0, ($1, ranges[$0] ?? [])) })
            attempt.commit(prepared, mayWait: true, committed: { [self] in finish(parts, $0) }, failed: failed)
        }
    }

    private func read(_ parts: ShardParts, _ attempt: Attempt) {
        let transactions: [String: Transaction] = parts.transactions
        lock(locksFirst ? transactions.mapValues { Footprint(.query(.transaction($0))) } : [:], attempt) { [self] in
            let reads: [String: PartRead] = transactions.mapValues { transaction in
                var read: PartRead = PartRead()
                (read.holder, read.transaction) = (attempt.hasLocks ? attempt.id : nil, transaction)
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

    private func locks(_ layout: ShardLayout) -> [String: Footprint] {
        guard locksFirst else { return [:] }
        if concernsAllKeys { return layout.ranges.mapValues { _ in .allKeys(isExclusive: mayWrite) } }
        var grouped: [String: [Key]] = [:]
        for key in keys { if let shard = layout.holder(of: key) { grouped[shard, default: []].append(key) } }
        let takesAllKeys: Bool = conflictCount >= Self.conflictsBeforeAllKeys
        return grouped.mapValues { takesAllKeys ? .allKeys(isExclusive: mayWrite) : Footprint($0, isExclusive: mayWrite) }
    }

    private func run(_ attempt: Attempt) {
        let named: [Key] = command.usedKeys
        let view: CrossShardView = CrossShardView(attempt, coordinator.links, firstKey: named.first)
        // No thread waits for the keys that the command names.
        view.find(named) { [self] rows in
            guard rows != nil else { return ran(nil, view, attempt) }
            let startedAt: Instant = coordinator.clock.now()
            coordinator.port.run(command, rows: view) { [self] result in
                runTime = max(runTime, coordinator.clock.now() - startedAt)
                ran(result, view, attempt)
            }
        }
    }

    private func ran(_ result: CrossShardResult?, _ view: CrossShardView, _ attempt: Attempt) {
        keys.formUnion(view.wantedKeys)
        concernsAllKeys = concernsAllKeys || view.listsKeys || result?.writes.contains(where: \.isFlush) == true
        guard let result, view.failure == nil else {
            return failed(view.failure ?? .final(.failed(.unavailable("the rows can't be read now: nothing happened"))), releasing: attempt)
        }
        // A prepare would be refused for a watched key that the run has found changed.
        guard !result.writes.isEmpty || preparesRead && view.needsCheck && command.watchedKeys.isEmpty else {
            return view.check { [self] setback in
                attempt.release()
                if let setback { failed(setback) } else { finish(.outcome(result.outcome)) }
            }
        }
        if let text = view.clockObstacle(toWriting: result.writes) {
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

    /// Calls `then` unless the attempt fails. `others` are further shards that will get a prepare.
    private func lock(_ locks: [String: Footprint], _ attempt: Attempt, checking others: [String] = [], then: @escaping () -> Void) {
        if !locks.isEmpty { coordinator.counts.waits += 1 }
        // A prepare of whole shards would keep all their keys locked for one that is down.
        coordinator.links.check(Set(locks.keys).union(others).sorted(), asksAll: concernsAllKeys) { [self] failure in
            if let failure { return failed(Setback(failure), releasing: attempt) }
            let startedAt: Instant = coordinator.clock.now()
            attempt.lock(locks, for: Self.lockTime + runTime * 2 + timeToLock(locks.keys.sorted().dropFirst())) { [self] setback in
                lockingTime = max(lockingTime, coordinator.clock.now() - startedAt)
                if let setback { failed(setback, releasing: attempt) } else { then() }
            }
        }
    }

    /// A lock takes the round trip of a read, and that of a commit.
    private func timeToLock(_ shards: ArraySlice<String>) -> TimeSpan {
        let expected: TimeSpan = shards.reduce(.zero) { $0 + coordinator.links.readTime(of: $1) * 2 }
        return min(max(expected, lockingTime) * 2, Self.lockingTimeMax * Int64(shards.count))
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
            begin()
        case .final(let reply): finish(reply)
        case .conflict:
            conflictCount += 1
            coordinator.counts.conflicts += 1
            if isOver { finish(.failed(.busy("other commands have used its keys again and again: nothing happened"))) } else { begin() }
        case .again(let reply):
            // A command that has spent its time in a queue still gets that of a hand-over.
            let since: Instant = firstRefusedAt ?? coordinator.clock.now()
            firstRefusedAt = since
            guard !isOver || coordinator.clock.now() < since + coordinator.handOverMax else { return finish(reply) }
            coordinator.clock.later(RouterClock.retryDelay * Int64(min(attemptCount, 10))) { [self] in begin() }
        }
    }

    private func finish(_ reply: ServiceReply, hasWritten: Bool = false) {
        switch reply {
        case .belowLevel: break
        case .outcome where hasWritten: coordinator.counts.committed += 1
        case .failed, .outcome(.failed): coordinator.counts.failed += 1
        case .outcome: coordinator.counts.read += 1
        }
        completion(mayWrite ? reply : reply.ofLoggedRead)
    }
}
