import DecreeSQLite
import DecreeStorage
import Foundation
import Synchronization

/// Opens the replicas that a start has deferred, in `OpeningOrder`. It has threads of its own, so that the ledgers that are open already
/// do not wait for it.
final class DeferredOpenings: Sendable {
    private struct State {
        var unopened: Set<Int>
        var order = OpeningOrder()
        var openings: [Int: @Sendable () -> Void] = [:]
    }

    /// With up to this many replicas, a node opens all before it listens.
    static let replicasOpenedAtStartMax: Int = 16
    private static let threadsMax: Int = 16

    private let state: Mutex<State>
    private let pool: ThreadPool
    private let queues: [SerialQueue]

    init(of ordinals: [Int], _ threads: StorageThreads) throws(StorageError) {
        let count = min(max(ProcessInfo.processInfo.activeProcessorCount, 2), Self.threadsMax)
        let pool = try threads.makePool(named: "opening", threadsMax: count)
        state = Mutex(State(unopened: Set(ordinals)))
        queues = (0..<count).map { _ in SerialQueue(pool) }
        self.pool = pool
    }

    /// Queues a replica's first opening. Returns false if the replica was not deferred, or has had its turn.
    func tryEnqueue(_ ordinal: Int, opening: @escaping @Sendable () -> Void) -> Bool {
        let turn = state.withLock { state -> Int? in
            guard state.unopened.remove(ordinal) != nil else { return nil }
            state.openings[ordinal] = opening
            state.order.add(ordinal)
            return state.unopened.count
        }
        guard let turn else { return false }
        queues[turn % queues.count].enqueue { [self] in
            state.withLock { state in state.order.takeNext().flatMap { state.openings.removeValue(forKey: $0) } }?()
        }
        return true
    }

    func record(_ demand: OpeningOrder.Demand, for ordinal: Int) { state.withLock { $0.order.record(demand, for: ordinal) } }

    /// Returns once all queued openings have run, with the number of replicas that were never queued.
    func stop() -> Int {
        for queue in queues { queue.stop() }
        pool.stop()
        return state.withLock { exchange(&$0.unopened, with: []).count }
    }
}
