package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// The lease of a leader or a holder, as all event loops of its node see it (docs/internals/reads.md). The replica's loop publishes each change before it
/// sends anything that follows from the change.
package final class ReadLease: Sendable {
    /// Plain values only: each step compares them, and each check copies them.
    struct Terms: Equatable {
        let endsAt: Instant
        let chosenUpTo: Slot
        let horizon: Slot
        let level: FeatureLevel
        /// Nil where keys expire by the log's time alone.
        let clockLead: GroupClock.Lead?
        /// The pauses of the machine that `endsAt` takes into account.
        let pauseCount: Int
    }

    private struct State {
        var terms: Terms?
        var horizon = ReadHorizon()
        var checkedAt: Instant = .zero
    }

    private let state = Mutex<State>(State())
    private let leases: SharedLeases

    init(_ leases: SharedLeases) { self.leases = leases }

    /// When a client has last read under this lease.
    var checkedAt: Instant { state.withLock { $0.checkedAt } }

    /// Nil ends the lease.
    func publish(_ terms: Terms?, below horizon: ReadHorizon = ReadHorizon()) {
        state.withLock { state in
            state.terms = terms
            state.horizon = horizon
        }
    }

    /// Nil unless the lease holds. The result covers the requests that have arrived before this call, and no others.
    package func check(for table: any InlineTable, _ clocks: any Clocks) -> LeasedTable? {
        let pauseCount: Int = leases.pauseCount(clocks)
        var guarded: GuardedTable?
        // The clock is read under the lock, so that the terms were in force at that moment.
        let checked: (terms: Terms, now: Instant)? = state.withLock { state in
            guard let terms = state.terms else { return nil }
            if terms.horizon > terms.chosenUpTo { guarded = GuardedTable(table, below: state.horizon) }
            state.checkedAt = clocks.now
            return (terms, state.checkedAt)
        }
        guard let (terms, now) = checked, terms.pauseCount == pauseCount, now < terms.endsAt else { return nil }
        let time: ReadTime = terms.clockLead.map { ReadTime(time: $0.time(at: now), followsLog: true) } ?? ReadTime()
        return LeasedTable(table: guarded ?? table, point: ReadPoint(slot: terms.chosenUpTo, time: time), level: terms.level)
    }
}

/// A table that gives linearizable answers to the requests that one check of a `ReadLease` covers.
package struct LeasedTable {
    private let table: any InlineTable
    let point: ReadPoint
    private let level: FeatureLevel

    package init(table: any InlineTable, point: ReadPoint, level: FeatureLevel) {
        self.table = table
        self.point = point
        self.level = level
    }

    /// Nil if the read has to take the way through the replica's queue. Nothing has happened then.
    package func answer(_ query: Query) -> Outcome? { isKnownToGroup(query) ? table.answerInline(query, at: point) : nil }

    /// `InlineTable.lendString`.
    package func lendString(of key: Key, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        (level >= .newest || isKnownToGroup(.get(key: key))) && table.lendString(of: key, at: point, to: body)
    }

    private func isKnownToGroup(_ query: Query) -> Bool {
        level >= .newest || level.allows(.query(query))
    }
}
