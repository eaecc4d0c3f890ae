package import DecreeRows
import Synchronization

/// Counts the expirations in all tables of a node. A table adds to the counts before the write that caused them is answered.
package final class ExpiredTotals: Sendable {
    private let totals = Mutex<ExpiredCounts>(ExpiredCounts())

    package init() {}

    package var counts: ExpiredCounts { totals.withLock { $0 } }

    package func reset() { totals.withLock { $0 = ExpiredCounts() } }

    func add(_ counts: ExpiredCounts) { totals.withLock { $0.add(counts) } }
}
