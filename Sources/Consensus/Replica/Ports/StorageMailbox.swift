import DecreePaxos
import Synchronization

/// Carries storage's completions from its threads to the event loop. Those that arrive while the loop is busy are handed over together.
/// Those that no replica waits for do not wake the loop: it takes them when it next has something to do.
package final class StorageMailbox: Sendable {
    package typealias Completion = (ordinal: Int, event: StorageEvent)

    private struct State {
        var completions: [Completion] = []
        /// In the order of the shards.
        var awaited: [AwaitedCompletions] = []
        var notify: (@Sendable () -> Void)?
        /// The event loop has been notified, and has not taken the completions since.
        var isNotified = false

        func isAwaited(_ completion: Completion) -> Bool {
            completion.ordinal >= awaited.count || awaited[completion.ordinal].contains(completion.event)
        }
    }

    /// Holds at most as many completions as storage has work under way, which its callers bound.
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

    /// Leaves the completions for replicas that storage has opened already, and that do not exist yet.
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

    /// Forgets a replica whose storage is closed.
    package func discard(_ ordinal: Int) {
        state.withLock { state in
            state.completions.removeAll { $0.ordinal == ordinal }
            if ordinal < state.awaited.count { state.awaited[ordinal] = .all }
        }
    }

    /// Sets the completions that a shard waits for. True if one of them has already arrived: the caller has to take it at once.
    package func expect(_ awaited: AwaitedCompletions, of ordinal: Int) -> Bool {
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
    private let commits: Bool
    private let applied: Bool

    package static let all = AwaitedCompletions(commits: true, applied: true)

    /// A follower acknowledges after its own commit. It waits for the table only while its clients may, until a start has rolled the table forward,
    /// since the replica may not become a candidate before, and while the table's backlog is at its limit.
    ///
    /// A leader waits for the table, whose outcomes its clients get. It waits for its own commit only if that may choose or mark a slot,
    /// or delays the next apply or write.
    init(_ status: GroupStatus, hasNextWrite: Bool, _ isTableCurrent: Bool) {
        commits = status.leads == nil || hasNextWrite || status.awaitsOwnWrite || !isTableCurrent
        applied = status.isTableAwaited || !status.isRolledForward || status.hasApplyBacklog
    }

    package init(commits: Bool, applied: Bool) {
        self.commits = commits
        self.applied = applied
    }

    package func contains(_ event: StorageEvent) -> Bool {
        switch event {
        case .ledgerCommitted: commits
        case .applied: applied
        case .ledgerEntries, .hashed, .rowsHashed, .answers, .readsDropped, .longAnswer, .answeredLate, .wantsStep, .parts,
            .expiry, .tableDurable, .tableWaitsForReader, .freeSpaceChanged,
            .snapshotSealed, .snapshotLacksSpace, .snapshotOffered,
            .snapshotRead, .snapshotStored, .snapshotInstalled, .snapshotRefused, .jobDone, .viewOpened, .tableDamaged:
            true
        }
    }
}
