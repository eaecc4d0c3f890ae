import DecreePaxos
import Synchronization

/// Carries storage's completions from its threads to the event loop. Completions that arrive while the loop is busy are delivered together.
/// A completion that no replica waits for does not wake the loop, which takes it when it next runs. An `ordinal` is a shard's number on
/// this node.
package final class StorageMailbox: Sendable {
    package typealias Completion = (ordinal: Int, event: StorageEvent)

    private struct State {
        var completions: [Completion] = []
        /// The completions that each shard waits for, indexed by the shard's ordinal.
        var awaited: [AwaitedCompletions] = []
        var notify: (@Sendable () -> Void)?
        /// The event loop has been notified, and has not taken the completions since.
        var isNotified = false

        func isAwaited(_ completion: Completion) -> Bool {
            completion.ordinal >= awaited.count || awaited[completion.ordinal].contains(completion.event)
        }
    }

    /// The queue needs no limit of its own: it has at most one completion for each storage operation in flight, and callers limit those.
    private let state = Mutex(State())

    package init() {}

    package func post(_ event: StorageEvent, from ordinal: Int) {
        let notify: (@Sendable () -> Void)? = state.withLock { state in
            let completion = (ordinal: ordinal, event: event)
            state.completions.append(completion)
            guard !state.isNotified, state.isAwaited(completion), let notify = state.notify else { return nil }
            state.isNotified = true
            return notify
        }
        notify?()
    }

    /// Calls `notify`, on any thread, when an awaited completion is ready to be taken.
    package func open(_ notify: @escaping @Sendable () -> Void) {
        let isWaiting = state.withLock { state in
            state.notify = notify
            state.isNotified = !state.completions.isEmpty
            return state.isNotified
        }
        if isWaiting { notify() }
    }

    package func close() {
        state.withLock { $0.notify = nil }
    }

    /// Removes and returns the completions of the replicas that exist. The others stay queued, since storage may report on a directory
    /// before its replica has been created.
    package func take(for exists: (_ ordinal: Int) -> Bool = { _ in true }) -> [Completion] {
        state.withLock { state in
            state.isNotified = false
            guard !state.completions.isEmpty else { return [] }
            let completions: [Completion] = exchange(&state.completions, with: [])
            guard completions.indices.contains(where: { !exists(completions[$0].ordinal) }) else { return completions }
            state.completions = completions.filter { !exists($0.ordinal) }
            return completions.filter { exists($0.ordinal) }
        }
    }

    /// Drops the queued completions of a replica whose storage is closed.
    package func discard(_ ordinal: Int) {
        state.withLock { state in
            state.completions.removeAll { $0.ordinal == ordinal }
            if ordinal < state.awaited.count { state.awaited[ordinal] = .all }
        }
    }

    /// Sets the completions that a shard waits for. Returns true if one of them has already arrived: the caller then has to take it
    /// immediately, since no notification may follow.
    package func setAwaited(_ awaited: AwaitedCompletions, of ordinal: Int) -> Bool {
        state.withLock { state in
            while state.awaited.count <= ordinal { state.awaited.append(.all) }
            guard state.awaited[ordinal] != awaited else { return false }
            state.awaited[ordinal] = awaited
            return state.completions.contains { $0.ordinal == ordinal && state.isAwaited($0) }
        }
    }
}

/// The storage completions that a replica waits for. Others do not wake the event loop.
package struct AwaitedCompletions: Hashable, Sendable {
    private let includesLedgerCommits: Bool
    private let includesAppliedEntries: Bool

    package static let all = AwaitedCompletions(includesLedgerCommits: true, includesAppliedEntries: true)

    /// A follower always waits for its own commit, since it acknowledges only after that. It waits for the table in three cases: while
    /// clients may wait for the table, while the table replays the log after a start (the replica can't be a candidate before), and while
    /// the table's backlog is at its limit.
    ///
    /// A leader always waits for the table, whose outcomes its clients get. It waits for its own commit only if that may choose or mark a
    /// slot, or if the next apply or write has to wait for the commit.
    init(_ status: GroupStatus, hasNextWrite: Bool, _ isTableCurrent: Bool) {
        includesLedgerCommits = status.leads == nil || hasNextWrite || status.awaitsOwnWrite || !isTableCurrent
        includesAppliedEntries = status.isTableAwaited || !status.isRolledForward || status.hasApplyBacklog
    }

    package init(includesLedgerCommits: Bool, includesAppliedEntries: Bool) {
        self.includesLedgerCommits = includesLedgerCommits
        self.includesAppliedEntries = includesAppliedEntries
    }

    package func contains(_ event: StorageEvent) -> Bool {
        switch event {
        case .ledgerCommitted: includesLedgerCommits
        case .applied: includesAppliedEntries
        case .ledgerEntries, .tableHashed, .rowsHashed, .answers, .readsDropped, .longAnswer, .loggedReadAnswered, .stepWantedChanged,
            .transactionRecordsChanged,
            .expiry, .tableDurable, .tableWaitsForReader, .freeSpaceChanged,
            .snapshotSealed, .snapshotLacksSpace, .snapshotOffered,
            .snapshotRead, .snapshotStored, .snapshotInstalled, .snapshotRefused, .jobDone, .viewOpened, .tableDamaged:
            true
        }
    }
}
