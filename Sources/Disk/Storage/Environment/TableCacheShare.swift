import DecreeInvariants
import DecreePaxos
import Synchronization

/// The cache memory that all tables of a node share. Because the total is fixed, splitting a shard into two does not increase the node's
/// memory use.
package final class CacheBudget: Sendable {
    /// The bytes that all tables together get for each of the four kinds of cache: keys' rows, collection elements, SQLite's pages for
    /// writing, and SQLite's pages for reading.
    let bytesPerCacheKind: Int
    fileprivate let totalRequestedBytes = Atomic(0)

    package init(byteCount: Int) { self.bytesPerCacheKind = max(byteCount / 4, 1) }
}

/// One table's share of the node's `CacheBudget`. Each table in use requests memory according to its file size, and the budget is divided
/// in proportion to these requests. Periodic calls of `tryRenewShare` update the share.
final class TableCacheShare: Sendable {
    private struct State {
        var requestedBytesPerCache = 0
        var renewalsSinceLastUse = 0
        var grantedBytesPerCache = 0
        var isReleased = false
    }

    private let budget: CacheBudget
    private let state = Mutex(State())
    private let wasUsedSinceRenewal = Atomic(false)
    private let isRenewalScheduled = Atomic(false)

    static let renewalInterval = TimeSpan.milliseconds(1000)
    /// The number of `tryRenewShare` calls without an access after which a table gives up its cache memory. A small table gives it up after
    /// only one call, since a node may have a thousand other tables that need the memory.
    private static let renewalsWithoutUseMax = 120

    init(of budget: CacheBudget) { self.budget = budget }

    /// The size limit of each of the table's caches. An idle table that has given up its share of the budget still gets a small minimum.
    var bytesPerCache: Int { max(state.withLock { $0.grantedBytesPerCache }, budget.bytesPerCacheKind / 1024) }

    /// Records that the table is in use. Returns true if the caller has to start the periodic calls of `tryRenewShare`.
    func recordUseAndClaimRenewalTimer() -> Bool {
        // Write the flag only if it changes. A write for each read would move its cache line between the cores of all event loops.
        if !wasUsedSinceRenewal.load(ordering: .relaxed) { wasUsedSinceRenewal.store(true, ordering: .relaxed) }
        return !isRenewalScheduled.load(ordering: .relaxed) && !isRenewalScheduled.exchange(true, ordering: .relaxed)
    }

    /// Recomputes this table's cache memory from the size of its files and from what the other tables request. Returns false if the table
    /// has given up its share. The periodic calls can then stop until the table is accessed again.
    func tryRenewShare(fileBytes: Int) -> Bool {
        state.withLock { state in
            let small = max(budget.bytesPerCacheKind / 64, 1)
            state.renewalsSinceLastUse = wasUsedSinceRenewal.exchange(false, ordering: .relaxed) ? 0 : state.renewalsSinceLastUse + 1
            // Let a large idle table keep its caches unless other tables need the memory, since the caches would take long to refill.
            let isUncontested: Bool =
                fileBytes > 4 * budget.bytesPerCacheKind
                && budget.totalRequestedBytes.load(ordering: .relaxed) <= state.requestedBytesPerCache + 4 * small
            let goesOn =
                !state.isReleased
                && (isUncontested || state.renewalsSinceLastUse < (fileBytes < small ? 1 : Self.renewalsWithoutUseMax))
            setRequestedBytes(goesOn ? min(max(fileBytes, small), budget.bytesPerCacheKind) : 0, &state)
            isRenewalScheduled.store(goesOn, ordering: .relaxed)
            return goesOn
        }
    }

    func release() {
        state.withLock { state in
            state.isReleased = true
            setRequestedBytes(0, &state)
        }
    }

    private func setRequestedBytes(_ weight: Int, _ state: inout State) {
        let all = budget.totalRequestedBytes.add(weight - state.requestedBytesPerCache, ordering: .relaxed).newValue
        invariant(all >= weight, "the total weight includes this table's weight")
        state.requestedBytesPerCache = weight
        state.grantedBytesPerCache = Int(Double(weight) / Double(max(all, 1)) * Double(budget.bytesPerCacheKind))
    }
}
