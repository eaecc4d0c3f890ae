package import DecreeRows
import Synchronization

/// Counts the keys and hash fields that have expired in all tables of a node. A table updates the counts before it answers the write that
/// removed them.
package final class KeyExpiryStatistics: Sendable {
    private let guardedCounts = Mutex<ExpiredCounts>(ExpiredCounts())

    package init() {}

    package var counts: ExpiredCounts { guardedCounts.withLock { $0 } }

    package func reset() { guardedCounts.withLock { $0 = ExpiredCounts() } }

    func add(_ counts: ExpiredCounts) { guardedCounts.withLock { $0.add(counts) } }
}
