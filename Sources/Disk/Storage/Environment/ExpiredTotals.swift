package import DecreeRows
import Synchronization

/// What has expired in all tables of a node. A table adds to it before the write is answered.
package final class ExpiredTotals: Sendable {
    private let sum = Mutex<ExpiredCounts>(ExpiredCounts())

    package init() {}

    package var counts: ExpiredCounts { sum.withLock { $0 } }

    package func reset() { sum.withLock { $0 = ExpiredCounts() } }

    func add(_ counts: ExpiredCounts) { sum.withLock { $0.add(counts) } }
}
