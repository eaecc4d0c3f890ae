/// Bounds the retries with which an event loop waits for a table's lock. They let cached keys pass reads that wait for the disk. If nearly
/// all reads need the disk, they only keep the loop from its sockets. So on average a read may waste one retry.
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

    /// A read has made so many retries, and has got no answer.
    package mutating func recordWasted(_ count: Int) { budget -= count }
}
