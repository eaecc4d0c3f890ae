import Dispatch
import Storage
import Synchronization

/// The sizes of a node's files. A disk that hangs delays only the thread that looks: whoever asks gets what it found last.
final class DiskUsage: Sendable {
    struct Sizes: Sendable {
        /// By the shard's name.
        var replicas: [String: ReplicaSizes] = [:]
        var freeBytes: UInt64?
    }

    private struct State {
        var sizes = Sizes()
        var isLooking = false
        var nextLook = DispatchTime.now()
    }

    private let directory: String
    private let shardNames: Mutex<[String]>
    private let fileSystem = StorageMedium.operatingSystem().fileSystem
    private let queue = DispatchQueue(label: "decree.disk-usage")
    private let state = Mutex(State())

    init(directory: String, shardNames: [String]) {
        self.directory = directory
        self.shardNames = Mutex(shardNames)
        look()
    }

    var sizes: Sizes { state.withLock { $0.sizes } }

    func use(shardNames: [String]) { self.shardNames.withLock { $0 = shardNames } }

    /// Looks again, soon. With many shards a look takes long, and comes more rarely.
    func refresh() {
        let isDue = state.withLock { state in
            guard !state.isLooking, .now() >= state.nextLook else { return false }
            state.isLooking = true
            return true
        }
        if isDue { queue.async { [self] in look() } }
    }

    private func look() {
        let shardNames = shardNames.withLock { $0 }
        let replicas = Dictionary(uniqueKeysWithValues: shardNames.map { ($0, ReplicaSizes(of: "\(directory)/\($0)", fileSystem)) })
        let sizes = Sizes(replicas: replicas, freeBytes: fileSystem.freeBytes(in: directory))
        state.withLock { $0 = State(sizes: sizes, nextLook: .now() + .milliseconds(20 * shardNames.count)) }
    }
}
