/// Bounds how often an event loop retries a table's lock for an inline read. Retrying lets reads of cached keys overtake reads that wait
/// for the disk. But if nearly all reads need the disk, retries only keep the loop from its sockets. So each read adds one retry to a
/// budget, and retries that bring no answer use it up.
package struct LockRetries {
    package static let perRead = 200
    private static let budgetMax = 64 * perRead

    private var budget = budgetMax

    package init() {}

    /// Returns how many retries the next read gets.
    package mutating func grant() -> Int {
        budget = min(budget + 1, Self.budgetMax)
        return budget >= Self.perRead ? Self.perRead : 0
    }

    /// Charges the budget for a read that retried `count` times and still got no answer.
    package mutating func recordWasted(_ count: Int) { budget -= count }
}
