import DecreeInvariants
import DecreePaxos
import Synchronization

/// The memory that the caches of all of a node's tables share, so that splitting a shard does not make the node need more.
package final class CacheBudget: Sendable {
    /// The bytes for each of the four kinds of cache: rows, elements, the writers' pages, and the readers' pages.
    let bytesPerCacheKind: Int
    fileprivate let totalWeight = Atomic(0)

    package init(byteCount: Int) { self.bytesPerCacheKind = max(byteCount / 4, 1) }
}

/// One table's share of a `CacheBudget`. The tables in use divide the budget by their weights, which follow their file sizes. A periodic
/// `rebalance` updates the share.
final class CacheShare: Sendable {
    private struct State {
        var weight = 0
        var idleRebalanceCount = 0
        var byteCount = 0
        var isReleased = false
    }

    private let budget: CacheBudget
    private let state = Mutex(State())
    /// Whether the table was read or written since the last `rebalance`.
    private let wasUsedSinceRebalance = Atomic(false)
    private let isRebalanceScheduled = Atomic(false)

    static let rebalanceInterval = TimeSpan.milliseconds(1000)
    /// After this many rebalances without a use, a table gives up its share. A small table does so after the first, since a thousand other
    /// tables may need the memory.
    private static let idleRebalancesMax = 120

    init(of budget: CacheBudget) { self.budget = budget }

    /// The bytes that each of the table's caches may use. A table that has given up its share still gets a small minimum.
    var bytesPerCache: Int { max(state.withLock { $0.byteCount }, budget.bytesPerCacheKind / 1024) }

    /// Records that the table is in use. Returns true if the caller has to start the periodic calls of `rebalance`.
    func recordUse() -> Bool {
        // Write the flag only if it changes. A write for each read would move its cache line between the cores of all event loops.
        if !wasUsedSinceRebalance.load(ordering: .relaxed) { wasUsedSinceRebalance.store(true, ordering: .relaxed) }
        return !isRebalanceScheduled.load(ordering: .relaxed) && !isRebalanceScheduled.exchange(true, ordering: .relaxed)
    }

    /// Recomputes the share from the size of the table's files and the other tables' weights. Returns false if the table has given up its
    /// share, and needs no more calls until its next use.
    func rebalance(fileBytes: Int) -> Bool {
        state.withLock { state in
            let small = max(budget.bytesPerCacheKind / 64, 1)
            state.idleRebalanceCount = wasUsedSinceRebalance.exchange(false, ordering: .relaxed) ? 0 : state.idleRebalanceCount + 1
            // The caches of a large table take long to fill again, so it keeps them until other tables need the memory.
            let isUncontested: Bool =
                fileBytes > 4 * budget.bytesPerCacheKind && budget.totalWeight.load(ordering: .relaxed) <= state.weight + 4 * small
            let goesOn = !state.isReleased && (isUncontested || state.idleRebalanceCount < (fileBytes < small ? 1 : Self.idleRebalancesMax))
            setWeight(goesOn ? min(max(fileBytes, small), budget.bytesPerCacheKind) : 0, &state)
            isRebalanceScheduled.store(goesOn, ordering: .relaxed)
            return goesOn
        }
    }

    func release() {
        state.withLock { state in
            state.isReleased = true
            setWeight(0, &state)
        }
    }

    private func setWeight(_ weight: Int, _ state: inout State) {
        let all = budget.totalWeight.add(weight - state.weight, ordering: .relaxed).newValue
        invariant(all >= weight, "the total weight includes this table's weight")
        state.weight = weight
        state.byteCount = Int(Double(weight) / Double(max(all, 1)) * Double(budget.bytesPerCacheKind))
    }
}
