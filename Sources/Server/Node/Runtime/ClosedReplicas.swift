import DecreeStorage
import Foundation
import Logging
import Synchronization

/// Tracks the replicas that are closed, either permanently or while their files are checked or rebuilt. Checks and rebuilds run in the
/// background, report their progress, and are interrupted when the node stops. Replicas are keyed by their ordinals in `NodeGroups`.
final class ClosedReplicas: Sendable {
    private struct ClosedReplica {
        /// The path of the replica's table when it was closed.
        let path: String?
        /// The reopening's progress, or what blocks it.
        var progress: String?
        var isUnopened: Bool = false
        var hasRepaired = false
        var lastLogTime: ContinuousClock.Instant?
        /// Set if the replica can't be repaired, and stays closed.
        var stopReason: String?
    }

    /// Files up to this size are checked and repaired during startup, which takes half a second.
    private static let startupCheckBytesMax = 16 << 20
    private static let logInterval = Duration.seconds(5)
    /// The maximum number of integrity checks that run in parallel. Each takes a CPU core, and a cache of 32 MiB.
    private static let concurrentChecksMax = 4

    private let replicasByOrdinal = Mutex<[Int: ClosedReplica]>([:])
    private let reopeningQueue = OperationQueue()
    private let isStoppingFlag = Atomic(false)

    init() {
        reopeningQueue.maxConcurrentOperationCount = min(max(ProcessInfo.processInfo.activeProcessorCount / 2, 1), Self.concurrentChecksMax)
    }

    var ordinals: [Int] { replicasByOrdinal.withLock { $0.keys.sorted() } }
    var isStopping: Bool { isStoppingFlag.load(ordering: .relaxed) }

    /// Describes the progress of the replica's check. Nil until the check has begun.
    func progress(of ordinal: Int) -> String? { replicasByOrdinal.withLock { $0[ordinal]?.progress } }

    func add(_ ordinal: Int, table path: String?) { replicasByOrdinal.withLock { $0[ordinal] = ClosedReplica(path: path) } }

    func addUnopened(_ ordinal: Int) {
        replicasByOrdinal.withLock { $0[ordinal] = ClosedReplica(path: nil, isUnopened: true) }
    }

    func isUnopened(_ ordinal: Int) -> Bool { replicasByOrdinal.withLock { $0[ordinal]?.isUnopened == true } }

    func recordStop(of ordinal: Int, because reason: String) {
        replicasByOrdinal.withLock { $0[ordinal] = ClosedReplica(path: nil, stopReason: reason) }
    }

    func stopReason(of ordinal: Int) -> String? { replicasByOrdinal.withLock { $0[ordinal]?.stopReason } }

    func recordBlocker(of ordinal: Int, _ cause: String) {
        replicasByOrdinal.withLock { $0[ordinal]?.progress = "it waits, since \(cause)" }
    }

    /// Whether reopening rebuilt the replica's table or ledger.
    func hasRebuilt(_ ordinal: Int, nowUsing table: String) -> Bool {
        replicasByOrdinal.withLock { $0[ordinal]?.path != table || $0[ordinal]?.hasRepaired == true }
    }

    /// Records that the replica is open again, or gone.
    func remove(_ ordinal: Int) { replicasByOrdinal.withLock { $0[ordinal] = nil } }

    /// Returns a handler that lets only small files be checked or repaired during startup. A larger replica is recorded, and opened later.
    func startupCheckHandler(of ordinal: Int) -> StorageEnvironment.IntegrityCheckHandler {
        { [self] progress in
            if progress.tableBytes <= Self.startupCheckBytesMax { return true }
            add(ordinal, table: progress.tablePath)
            return false
        }
    }

    func progressHandler(of ordinal: Int, log: Logger) -> StorageEnvironment.IntegrityCheckHandler {
        { [self] progress in
            let now = ContinuousClock.now
            let isLogged = replicasByOrdinal.withLock { replicasByOrdinal in
                replicasByOrdinal[ordinal]?.progress = progress.description
                if progress.step == .repair { replicasByOrdinal[ordinal]?.hasRepaired = true }
                if let last = replicasByOrdinal[ordinal]?.lastLogTime, now - last < Self.logInterval { return false }
                replicasByOrdinal[ordinal]?.lastLogTime = now
                return true
            }
            if isLogged { log.notice("checks \(progress.tablePath) before it serves: \(progress)") }
            return !isStopping
        }
    }

    /// Runs `opening` on a background thread, unless the node stops first.
    func enqueue(_ opening: @escaping @Sendable () -> Void) { reopeningQueue.addOperation { [self] in if !isStopping { opening() } } }

    /// Interrupts the running checks. The next start runs the unfinished ones again.
    func interruptChecks() { isStoppingFlag.store(true, ordering: .relaxed) }

    func waitForReopenings() { reopeningQueue.waitUntilAllOperationsAreFinished() }
}
