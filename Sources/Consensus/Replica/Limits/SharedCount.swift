/// Counts the replicas of an event loop that are in some state, such as being a candidate. A replica is counted while it holds a
/// `Registration`, so one that is deallocated can't stay in the count.
package final class SharedCount {
    package final class Token {
        private let count: SharedCount

        fileprivate init(in count: SharedCount) {
            self.count = count
            count.value += 1
        }

        deinit { count.value -= 1 }
    }

    private(set) var value = 0

    package func makeToken() -> Token { Token(in: self) }

    /// Creates or releases a replica's registration, so that the replica is counted exactly if `isCounted`.
    func update(_ token: inout Token?, isCounted: Bool) {
        if isCounted != (token != nil) { token = isCounted ? makeToken() : nil }
    }
}
