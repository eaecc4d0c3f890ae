package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// Lets all event loops of a node answer reads directly from the table of a leader, or of a follower with a read lease
/// (docs/internals/reads.md). The replica publishes each change here before it sends any message that follows from the change.
package final class ReadPermit: Sendable {
    /// What the permit allows, and until when. It holds no references, to keep it cheap: the replica compares it after each input, and each
    /// check copies it.
    struct Terms: Equatable {
        /// Nil without a lease. A round must then confirm each read.
        let leaseEnd: Instant?
        let quorumVersion: Int
        let chosenUpTo: Slot
        let lastPossiblyChosenSlot: Slot
        let featureLevel: FeatureLevel
        /// Converts this node's monotonic clock to the time that the replicas share, by which keys expire. Nil if only the timestamps in
        /// the log make keys expire.
        let groupClockOffset: GroupClock.OffsetFromMonotonic?
        /// How many pauses of this machine, such as a suspended VM, had been detected when these terms were computed. A further one
        /// voids them, since the clock may have stood still during it.
        let knownMachinePauseCount: Int
    }

    private struct State {
        var terms: Terms?
        var horizon = ReadHorizon()
        var quorum: ShardQuorum?
        var lastUsedAt: Instant = .zero
    }

    private let state = Mutex<State>(State())
    private let sharedLeases: SharedLeases

    init(_ leases: SharedLeases) { self.sharedLeases = leases }

    var lastUsedAt: Instant { state.withLock { $0.lastUsedAt } }

    /// Replaces the terms. Nil ends the permit.
    func publish(_ terms: Terms?, below horizon: ReadHorizon = ReadHorizon(), quorum: ShardQuorum? = nil) {
        state.withLock { state in
            state.terms = terms
            state.horizon = horizon
            state.quorum = quorum
        }
    }

    /// Returns a table for linearizable reads, or nil if the permit does not hold. Without a lease, this also has `batcher` ask for a round.
    /// Use the table only for requests that arrived before this call.
    package func permittedTable(_ table: any InlineTable, _ clocks: any Clocks, batcher: RoundBatcher) -> PermittedTable? {
        guard case (var permitted, let quorum)? = check(table, clocks) else { return nil }
        permitted.confirmation = quorum.map(batcher.confirmation)
        return permitted
    }

    /// Like `permittedTable`, but leaves the confirmation to the caller. The quorum is nil if a lease makes that unnecessary.
    func check(_ table: any InlineTable, _ clocks: any Clocks) -> (table: PermittedTable, quorum: ShardQuorum?)? {
        let pauseCount = sharedLeases.pollMachinePauseCount(clocks)
        var guarded: HorizonGuardedTable?
        var quorum: ShardQuorum?
        // Read the clock while holding the lock, so that the lease can't be replaced or ended between reading its terms and the time.
        let checked: (terms: Terms, now: Instant)? = state.withLock { state in
            guard let terms = state.terms else { return nil }
            if terms.lastPossiblyChosenSlot > terms.chosenUpTo { guarded = HorizonGuardedTable(table, below: state.horizon) }
            if terms.leaseEnd == nil { quorum = state.quorum }
            state.lastUsedAt = clocks.now
            return (terms, state.lastUsedAt)
        }
        guard let (terms, now) = checked, terms.knownMachinePauseCount == pauseCount, now < terms.leaseEnd ?? .distantFuture else {
            return nil
        }
        let time: ReadTime =
            terms.groupClockOffset.map { ReadTime(groupClockMilliseconds: $0.unixMilliseconds(at: now), failsOnUnloggedExpiry: true) }
            ?? ReadTime()
        let permitted = PermittedTable(
            table: guarded ?? table, readRequirements: InlineReadRequirements(requiredAppliedSlot: terms.chosenUpTo, readTime: time),
            featureLevel: terms.featureLevel)
        return (permitted, quorum)
    }
}

/// A table whose `ReadPermit` has just been checked. It gives linearizable answers to the requests that arrived before that check.
package struct PermittedTable {
    /// No answer may leave before this is confirmed. Nil under a lease.
    package var confirmation: ReadConfirmation?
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

/// The outcome of a script that has run on a `PermittedTable`, with that table's confirmation.
package struct InlineAnswer {
    package let outcome: Outcome
    package let confirmation: ReadConfirmation?

    package init(outcome: Outcome, confirmation: ReadConfirmation?) {
        self.outcome = outcome
        self.confirmation = confirmation
    }
}
