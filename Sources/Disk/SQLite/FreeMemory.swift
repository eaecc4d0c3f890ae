import DecreeCSQLite
import Dispatch
import Synchronization

/// The allocator keeps free pages that lie between used ones. After many connections have been closed, that is much.
package enum FreeMemory {
    private static let isPlanned = Atomic(false)

    /// It goes through the whole heap, so one call serves all connections that close at about the same time.
    package static func giveBackSoon() {
        guard !isPlanned.exchange(true, ordering: .relaxed) else { return }
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(10)) {
            isPlanned.store(false, ordering: .relaxed)
            malloc_trim(0)
        }
    }
}
