/// Bounds how often an event loop retries a table's lock for an inline read. Retrying lets reads of cached keys overtake reads that wait
/// for the disk. But if nearly all reads need the disk, retries only keep the loop from its sockets. So each read adds one retry to a
/// budget, and retries that bring no answer use it up.
package struct LockRetries {
    package static let retriesPerRead = 200
    private static let retryBudgetMax = 64 * retriesPerRead

    private var retryBudget = retryBudgetMax

    package init() {}

    /// Returns how many retries the next read gets.
    package mutating func grantRetries() -> Int {
        retryBudget = min(retryBudget + 1, Self.retryBudgetMax)
        return retryBudget >= Self.retriesPerRead ? Self.retriesPerRead : 0
    }

    /// Charges the budget for a read that retried `count` times and still got no answer.
    package mutating func recordWasted(_ count: Int) { retryBudget -= count }
}
