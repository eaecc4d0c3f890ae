package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// Shares the lease of a leader, or of a follower with a read lease, with all event loops of its node, so that they can answer reads inline
/// (docs/internals/reads.md). The replica's loop publishes each change before it sends any message that follows from the change.
package final class ReadLease: Sendable {
    /// What the lease allows, and until when. It has only plain values, since each step of the replica compares it, and each check copies
    /// it.
    struct Terms: Equatable {
        let endsAt: Instant
        let chosenUpTo: Slot
        let horizon: Slot
        let level: FeatureLevel
        /// Converts this node's clock to the group's time. Nil where keys expire by the log's time alone.
        let clockLead: GroupClock.Lead?
        /// How many pauses of the machine `endsAt` takes into account. A further pause voids the lease.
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

    /// Replaces the lease's terms. Nil ends the lease.
    func publish(_ terms: Terms?, below horizon: ReadHorizon = ReadHorizon()) {
        state.withLock { state in
            state.terms = terms
            state.horizon = horizon
        }
    }

    /// Returns a table for linearizable reads, or nil if the lease does not hold. It may answer only requests that arrived before this
    /// call.
    package func check(for table: any InlineTable, _ clocks: any Clocks) -> LeasedTable? {
        let pauseCount: Int = leases.pauseCount(clocks)
        var guarded: HorizonGuardedTable?
        // The clock is read under the lock, so that the terms were in force at that moment.
        let checked: (terms: Terms, now: Instant)? = state.withLock { state in
            guard let terms = state.terms else { return nil }
            if terms.horizon > terms.chosenUpTo { guarded = HorizonGuardedTable(table, below: state.horizon) }
            state.checkedAt = clocks.now
            return (terms, state.checkedAt)
        }
        guard let (terms, now) = checked, terms.pauseCount == pauseCount, now < terms.endsAt else { return nil }
        let time: ReadTime = terms.clockLead.map { ReadTime(time: $0.time(at: now), requiresLoggedExpiry: true) } ?? ReadTime()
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

    /// Answers the query inline. Nil if it has to go through the replica's queue instead, and nothing has happened then.
    package func answer(_ query: Query) -> Outcome? { isAllowedAtFeatureLevel(query) ? table.answerInline(query, at: point) : nil }

    /// Passes the key's string to `body` without a copy, as `InlineTable.lendString` does. Returns false if the read has to go through the
    /// replica's queue.
    package func lendString(of key: Key, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        (level >= .newest || isAllowedAtFeatureLevel(.get(key: key))) && table.lendString(of: key, at: point, to: body)
    }

    private func isAllowedAtFeatureLevel(_ query: Query) -> Bool {
        level >= .newest || level.allows(.query(query))
    }
}
