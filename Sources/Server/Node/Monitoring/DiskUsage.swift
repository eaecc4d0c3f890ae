import DecreeStorage
import Dispatch
import Logging
import Synchronization

/// Caches the sizes of a node's files. A disk that hangs blocks only the scanning thread, and callers get the last result.
final class DiskUsage: Sendable {
    struct Sizes: Sendable {
        /// The file sizes of each replica, by shard name.
        var replicas: [String: ReplicaSizes] = [:]
        var freeBytes: UInt64?
        var longReaders = LongReaders()
    }

    private struct State {
        var sizes = Sizes()
        var isScanning = false
        var nextScanTime = DispatchTime.now()
    }

    /// The interval of background scans, which log long readers even if nobody asks for the status.
    private static let backgroundScanInterval = DispatchTimeInterval.seconds(2)

    private let directory: String
    private let log: Logger
    private let shardNames: Mutex<[String]>
    private let fileSystem = StorageEnvironment.onRealFileSystem().fileSystem
    private let queue = DispatchQueue(label: "decree.disk-usage")
    private let state = Mutex(State())

    init(directory: String, shardNames: [String], log: Logger) {
        self.directory = directory
        self.log = log
        self.shardNames = Mutex(shardNames)
        scan()
        schedulePeriodicRefresh()
    }

    private func schedulePeriodicRefresh() {
        queue.asyncAfter(deadline: .now() + Self.backgroundScanInterval) { [weak self] in
            self?.startScan()
            self?.schedulePeriodicRefresh()
        }
    }

    var sizes: Sizes { state.withLock { $0.sizes } }

    func use(shardNames: [String]) { self.shardNames.withLock { $0 = shardNames } }

    /// Starts a scan in the background. With many shards a scan takes long, so scans are less frequent.
    func startScan() {
        let isDue = state.withLock { state in
            guard !state.isScanning, .now() >= state.nextScanTime else { return false }
            state.isScanning = true
            return true
        }
        if isDue { queue.async { [self] in scan() } }
    }

    private func scan() {
        let shardNames = shardNames.withLock { $0 }
        let replicas = Dictionary(uniqueKeysWithValues: shardNames.map { ($0, ReplicaSizes(of: "\(directory)/\($0)", fileSystem)) })
        var sizes = Sizes(replicas: replicas, freeBytes: fileSystem.freeBytes(in: directory), longReaders: self.sizes.longReaders)
        for shard in sizes.longReaders.update(at: replicas.mapValues(\.oversizedWALBytesByPath), holders: fileSystem.lockHolders) {
            NodeLog.forShard(shard, log).warning(
                "\(sizes.longReaders.descriptionsByShard[shard] ?? ""): end that query before the disk is full")
        }
        state.withLock { $0 = State(sizes: sizes, nextScanTime: .now() + .milliseconds(20 * shardNames.count)) }
    }
}
