import DecreePaxos
import Synchronization

/// The memory that the caches of a node's tables share. So a node needs no more of it after a shard has been split.
package final class CacheBudget: Sendable {
    /// For each kind of cache: rows, elements, the writers' pages, and the readers' pages.
    let byteCount: Int
    fileprivate let weights = Atomic(0)

    package init(byteCount: Int) { self.byteCount = max(byteCount / 4, 1) }
}

/// One table's part of a `CacheBudget`. Tables that are in use divide it by their sizes.
final class CacheShare: Sendable {
    private struct State {
        var weight = 0
        var idleReviews = 0
        var byteCount = 0
        var isEnded = false
    }

    private let budget: CacheBudget
    private let state = Mutex(State())
    /// Since the last review.
    private let isUsed = Atomic(false)
    private let isReviewed = Atomic(false)

    static let reviewInterval = TimeSpan.milliseconds(1000)
    /// How many reviews a table may stay unused before it gives up its share. A small table gives it up at once, since a thousand tables
    /// may be waiting.
    private static let idleReviewsMax = 120

    init(of budget: CacheBudget) { self.budget = budget }

    /// For each of the table's caches. A table without a share keeps a little.
    var byteCount: Int { max(state.withLock { $0.byteCount }, budget.byteCount / 1024) }

    /// Returns true if reviews have to begin.
    func noteUse() -> Bool {
        // A store for each read would move the cache line between the cores of all event loops.
        if !isUsed.load(ordering: .relaxed) { isUsed.store(true, ordering: .relaxed) }
        return !isReviewed.load(ordering: .relaxed) && !isReviewed.exchange(true, ordering: .relaxed)
    }

    /// Fits the share to the table's files, and to the other tables. Returns false if no more reviews are needed before the next use.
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
        state.weight = weight
        state.byteCount = Int(Double(weight) / Double(max(all, 1)) * Double(budget.byteCount))
    }
}
