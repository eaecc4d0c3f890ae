package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// Shares the lease of a leader, or of a follower with a read lease, with all event loops of its node, so that each can answer reads
/// directly from the table (docs/internals/reads.md). The replica publishes each change of the lease here before it sends any message that
/// follows from the change.
package final class ReadLease: Sendable {
    /// What the lease allows, and until when. It holds no references, to keep it cheap: the replica compares it after each input, and each
    /// check of the lease copies it.
    struct Terms: Equatable {
        let endsAt: Instant
        let chosenUpTo: Slot
        let lastPossiblyChosenSlot: Slot
        let featureLevel: FeatureLevel
        /// Converts this node's monotonic clock to the time that the replicas share, by which keys expire. Nil if only the timestamps in
        /// the log make keys expire.
        let groupClockOffset: GroupClock.OffsetFromMonotonic?
        /// How many pauses of this machine, such as a suspended VM, had been detected when `endsAt` was computed. A further one voids the
        /// lease, since the clock may have stood still during it.
        let knownMachinePauseCount: Int
    }

    private struct State {
        var terms: Terms?
        var horizon = ReadHorizon()
        var lastUsedAt: Instant = .zero
    }

    private let state = Mutex<State>(State())
    private let sharedLeases: SharedLeases

    init(_ leases: SharedLeases) { self.sharedLeases = leases }

    var lastUsedAt: Instant { state.withLock { $0.lastUsedAt } }

    /// Replaces the lease's terms. Nil ends the lease.
    func publish(_ terms: Terms?, below horizon: ReadHorizon = ReadHorizon()) {
        state.withLock { state in
            state.terms = terms
            state.horizon = horizon
        }
    }

    /// Returns a table for linearizable reads, or nil if the lease does not hold. Use it only for requests that arrived before this call:
    /// the lease may have ended by the time that a later one arrives.
    package func leasedTableIfValid(wrapping table: any InlineTable, _ clocks: any Clocks) -> LeasedTable? {
        let pauseCount = sharedLeases.pollMachinePauseCount(clocks)
        var guarded: HorizonGuardedTable?
        // Read the clock while holding the lock, so that the lease can't be replaced or ended between reading its terms and the time.
        let checked: (terms: Terms, now: Instant)? = state.withLock { state in
            guard let terms = state.terms else { return nil }
            if terms.lastPossiblyChosenSlot > terms.chosenUpTo { guarded = HorizonGuardedTable(table, below: state.horizon) }
            state.lastUsedAt = clocks.now
            return (terms, state.lastUsedAt)
        }
        guard let (terms, now) = checked, terms.knownMachinePauseCount == pauseCount, now < terms.endsAt else { return nil }
        let time: ReadTime =
            terms.groupClockOffset.map { ReadTime(groupClockMilliseconds: $0.unixMilliseconds(at: now), failsOnUnloggedExpiry: true) }
            ?? ReadTime()
        return LeasedTable(
            table: guarded ?? table, readRequirements: InlineReadRequirements(requiredAppliedSlot: terms.chosenUpTo, readTime: time),
            featureLevel: terms.featureLevel)
    }
}

/// A table whose lease has just been checked. It gives linearizable answers to the requests that arrived before that check.
package struct LeasedTable {
    private let table: any InlineTable
    let readRequirements: InlineReadRequirements
    private let featureLevel: FeatureLevel

    package init(table: any InlineTable, readRequirements: InlineReadRequirements, featureLevel: FeatureLevel) {
        self.table = table
        self.readRequirements = readRequirements
        self.featureLevel = featureLevel
    }

    /// Answers the query directly, on the calling thread. Returns nil, with no effect, if it has to go through the replica's queue instead.
    package func answer(_ query: Query) -> Outcome? {
        featureLevel.allows(.query(query)) ? table.answerInline(query, at: readRequirements) : nil
    }

    /// Passes the key's string to `body` without a copy, as `InlineTable.withStringValue` does. Returns false if the read has to go through
    /// the replica's queue.
    package func withStringValue(of key: Key, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        table.withStringValue(of: key, at: readRequirements, to: body)
    }
}
