import DecreePaxos
import Synchronization

/// Carries results (completions) from the storage threads to the event loop. Those that arrive while the loop is busy are delivered
/// together. A completion that no replica waits for does not wake the loop, and stays queued until the loop next runs. Shards are
/// identified by their node-local numbers (ordinals).
package final class StorageMailbox: Sendable {
    package typealias Completion = (ordinal: Int, event: StorageEvent)

    private struct State {
        var completions: [Completion] = []
        /// The kinds of completion that each shard waits for, indexed by the shard's node-local number.
        var awaitedByShardOrdinal: [CompletionWakeFilter] = []
        var wakeEventLoop: (@Sendable () -> Void)?
        /// Whether the event loop has been woken, and has not taken the completions yet. It then need not be woken again.
        var isEventLoopNotified = false

        func isAwaited(_ completion: Completion) -> Bool {
            completion.ordinal >= awaitedByShardOrdinal.count || awaitedByShardOrdinal[completion.ordinal].contains(completion.event)
        }
    }

    /// The queue of completions needs no limit: it has at most one for each storage operation in flight, and callers limit those.
    private let state = Mutex(State())

    package init() {}

    package func post(_ event: StorageEvent, fromShard ordinal: Int) {
        let notify: (@Sendable () -> Void)? = state.withLock { state in
            let completion = (ordinal: ordinal, event: event)
            state.completions.append(completion)
            guard !state.isEventLoopNotified, state.isAwaited(completion), let notify = state.wakeEventLoop else { return nil }
            state.isEventLoopNotified = true
            return notify
        }
        notify?()
    }

    /// From now on, calls `notify` when a completion arrives that a replica waits for. The call can come on any thread.
    package func startNotifying(_ notify: @escaping @Sendable () -> Void) {
        let isWaiting = state.withLock { state in
            state.wakeEventLoop = notify
            state.isEventLoopNotified = !state.completions.isEmpty
            return state.isEventLoopNotified
        }
        if isWaiting { notify() }
    }

    package func stopNotifying() {
        state.withLock { $0.wakeEventLoop = nil }
    }

    /// Removes and returns the completions of the replicas that exist. The others stay queued, since storage may report on a directory
    /// before its replica has been created.
    package func takeCompletions(ofShardsWhere exists: (_ ordinal: Int) -> Bool = { _ in true }) -> [Completion] {
        state.withLock { state in
            state.isEventLoopNotified = false
            guard !state.completions.isEmpty else { return [] }
            let completions = exchange(&state.completions, with: [])
            guard completions.indices.contains(where: { !exists(completions[$0].ordinal) }) else { return completions }
            state.completions = completions.filter { !exists($0.ordinal) }
            return completions.filter { exists($0.ordinal) }
        }
    }

    /// Drops the queued completions of a replica whose storage is closed.
    package func discardCompletions(_ ordinal: Int) {
        state.withLock { state in
            state.completions.removeAll { $0.ordinal == ordinal }
            if ordinal < state.awaitedByShardOrdinal.count { state.awaitedByShardOrdinal[ordinal] = .all }
        }
    }

    /// Sets which kinds of completion wake the event loop for this shard. Returns true if such a completion is already queued: the caller
    /// then has to take it immediately, since no notification is certain to follow.
    package func setAwaitedCompletions(_ awaited: CompletionWakeFilter, ofShard ordinal: Int) -> Bool {
        state.withLock { state in
            while state.awaitedByShardOrdinal.count <= ordinal { state.awaitedByShardOrdinal.append(.all) }
            guard state.awaitedByShardOrdinal[ordinal] != awaited else { return false }
            state.awaitedByShardOrdinal[ordinal] = awaited
            return state.completions.contains { $0.ordinal == ordinal && state.isAwaited($0) }
        }
    }
}

/// The kinds of storage result that a replica needs immediately, and that therefore wake the event loop.
package struct CompletionWakeFilter: Hashable, Sendable {
    private let includesLedgerCommits: Bool
    private let includesAppliedEntries: Bool

    package static let all = CompletionWakeFilter(includesLedgerCommits: true, includesAppliedEntries: true)

    /// Decides which storage results have to wake the event loop for a replica with this status.
    ///
    /// A ledger commit always wakes a follower, which can acknowledge only then. It wakes a leader only if the leader's own vote may be all
    /// that a slot lacks to be chosen, here or at a follower, or if the next apply or write waits for the commit.
    ///
    /// Applied entries always wake a leader, whose clients wait for the outcomes. They wake a follower only while clients may be waiting
    /// for them, while it replays the log after a start (it can't campaign until then), and while its backlog of entries to apply is at the
    /// limit.
    init(_ status: GroupStatus, hasNextWrite: Bool, _ isTableCurrent: Bool) {
        includesLedgerCommits = status.leads == nil || hasNextWrite || status.awaitsOwnWrite || !isTableCurrent
        includesAppliedEntries = status.mayClientsAwaitApply || !status.hasReplayedLog || status.hasApplyBacklog
    }

    package init(includesLedgerCommits: Bool, includesAppliedEntries: Bool) {
        self.includesLedgerCommits = includesLedgerCommits
        self.includesAppliedEntries = includesAppliedEntries
    }

    package func contains(_ event: StorageEvent) -> Bool {
        switch event {
        case .ledgerCommitted: includesLedgerCommits
        case .entriesApplied: includesAppliedEntries
        case .ledgerEntriesRead, .periodicTableHashReady, .requestedTableHashReady, .readsAnswered, .readsDropped, .longReadAnswered,
            .readThroughLogAnswered, .longCommandNeedsStep,
            .transactionRecordsChanged,
            .keyExpiryReported, .tableDurable, .tableWriteBlockedByReader, .tableBatchExceedsFreeSpace, .freeSpaceChanged,
            .snapshotSlotDetermined, .snapshotMakingProgressed, .noDiskSpaceForSnapshot, .snapshotReadyToSend,
            .snapshotChunkRead, .snapshotBytesStored, .snapshotInstalled, .snapshotRefused, .tableJobDone, .rowsViewOpened, .fileDamaged:
            true
        }
    }
}
