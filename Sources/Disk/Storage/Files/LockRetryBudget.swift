/// Limits how often an event loop spins on a table's mutex in order to answer a read itself. Spinning lets reads of cached keys overtake
/// reads that wait for the disk. But if nearly all reads need the disk, spinning only keeps the loop from serving its sockets. So each read
/// adds one retry to the budget, and each unsuccessful retry subtracts one.
package struct LockRetryBudget {
    package static let retriesPerReadMax = 200
    private static let accumulatedRetriesMax = 64 * retriesPerReadMax

    private var remainingRetries = accumulatedRetriesMax

    package init() {}

    /// Returns how often the next read may retry the table's mutex: `retriesPerReadMax`, or 0 if the budget is too low.
    package mutating func grantRetriesForRead() -> Int {
        remainingRetries = min(remainingRetries + 1, Self.accumulatedRetriesMax)
        return remainingRetries >= Self.retriesPerReadMax ? Self.retriesPerReadMax : 0
    }

    /// Charges the budget for a read that retried the table's mutex `count` times and still could not be answered.
    package mutating func chargeFailedRetries(_ count: Int) { remainingRetries -= count }
}
