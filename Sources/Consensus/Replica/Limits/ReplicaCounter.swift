/// Counts the replicas of an event loop that are in some state, such as being a candidate. A replica is counted while it holds a
/// `Registration`, so one that is deallocated can't stay in the count.
package final class ReplicaCounter {
    package final class Registration {
        private let counter: ReplicaCounter

        fileprivate init(in count: ReplicaCounter) {
            self.counter = count
            count.replicaCount += 1
        }

        deinit { counter.replicaCount -= 1 }
    }

    private(set) var replicaCount = 0

    package func register() -> Registration { Registration(in: self) }

    /// Creates or releases a replica's registration, so that the replica is counted exactly if `isCounted`.
    func update(_ token: inout Registration?, isCounted: Bool) {
        if isCounted != (token != nil) { token = isCounted ? register() : nil }
    }
}
