package import DecreeRows
import Synchronization

/// Counts the keys and hash fields that have expired in all tables of a node. A table updates the counts before it answers the write that
/// removed them.
package final class ExpiredTotals: Sendable {
    private let totals = Mutex<ExpiredCounts>(ExpiredCounts())

    package init() {}

    package var counts: ExpiredCounts { totals.withLock { $0 } }

    package func reset() { totals.withLock { $0 = ExpiredCounts() } }

    func add(_ counts: ExpiredCounts) { totals.withLock { $0.add(counts) } }
}
