import DecreeInvariants
import DecreePaxos
import Synchronization

/// The memory that the caches of all of a node's tables share, so that splitting a shard does not make the node need more.
package final class CacheBudget: Sendable {
    /// The bytes for each of the four kinds of cache: rows, elements, the writers' pages, and the readers' pages.
    let byteCount: Int
    fileprivate let weights = Atomic(0)

    package init(byteCount: Int) { self.byteCount = max(byteCount / 4, 1) }
}

/// One table's share of a `CacheBudget`. The tables in use divide the budget by their weights, which follow their file sizes. A periodic
/// `rebalance` updates the share.
final class CacheShare: Sendable {
    private struct State {
        var weight = 0
        var idleReviews = 0
        var byteCount = 0
        var isEnded = false
    }

    private let budget: CacheBudget
    private let state = Mutex(State())
    /// Whether the table was read or written since the last `rebalance`.
    private let isUsed = Atomic(false)
    private let isReviewed = Atomic(false)

    static let reviewInterval = TimeSpan.milliseconds(1000)
    /// After this many rebalances without a use, a table gives up its share. A small table does so after the first, since a thousand other
    /// tables may need the memory.
    private static let idleReviewsMax = 120

    init(of budget: CacheBudget) { self.budget = budget }

    /// The bytes that each of the table's caches may use. A table that has given up its share still gets a small minimum.
    var byteCount: Int { max(state.withLock { $0.byteCount }, budget.byteCount / 1024) }

    /// Records that the table is in use. Returns true if the caller has to start the periodic calls of `rebalance`.
    func noteUse() -> Bool {
        // Write the flag only if it changes. A write for each read would move its cache line between the cores of all event loops.
        if !isUsed.load(ordering: .relaxed) { isUsed.store(true, ordering: .relaxed) }
        return !isReviewed.load(ordering: .relaxed) && !isReviewed.exchange(true, ordering: .relaxed)
    }

    /// Recomputes the share from the size of the table's files and the other tables' weights. Returns false if the table has given up its
    /// share, and needs no more calls until its next use.
    func review(fileBytes: Int) -> Bool {
        state.withLock { state in
            let small = max(budget.byteCount / 64, 1)
            state.idleReviews = isUsed.exchange(false, ordering: .relaxed) ? 0 : state.idleReviews + 1
            // The caches of a large table take long to fill again, so it keeps them until other tables need the memory.
            let isUncontested: Bool =
                fileBytes > 4 * budget.byteCount && budget.weights.load(ordering: .relaxed) <= state.weight + 4 * small
            let goesOn = !state.isEnded && (isUncontested || state.idleReviews < (fileBytes < small ? 1 : Self.idleReviewsMax))
            claim(goesOn ? min(max(fileBytes, small), budget.byteCount) : 0, &state)
            isReviewed.store(goesOn, ordering: .relaxed)
            return goesOn
        }
    }

    func end() {
        state.withLock { state in
            state.isEnded = true
            claim(0, &state)
        }
    }

    private func claim(_ weight: Int, _ state: inout State) {
        let all = budget.weights.add(weight - state.weight, ordering: .relaxed).newValue
        invariant(all >= weight, "the total weight includes this table's weight")
        state.weight = weight
        state.byteCount = Int(Double(weight) / Double(max(all, 1)) * Double(budget.byteCount))
    }
}
