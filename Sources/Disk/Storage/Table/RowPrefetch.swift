import DecreePaxos
import DecreeRows
import Glibc
import Synchronization

/// Looks keys up side by side while they wait for the table's thread, so that the operating system has their pages by then. One thread would
/// wait for the disk once for each key. It drops what it finds, so it can't change an answer.
///
/// It costs a second look-up of each key. So it fetches only a few keys for each page that has lately come from the disk.
final class RowPrefetch: Sendable {
    private final class Helper: Sendable {
        let queue: SerialQueue
        /// Nil while it is not used.
        let rows: Mutex<StoredRows?> = Mutex(nil)

        init(_ pool: ThreadPool) { queue = SerialQueue(pool) }
    }

    private struct State {
        var path: String?
        var helpers: [Helper] = []
        var next: Int = 0
    }

    private static let helperCount: Int = 8
    private static let keysOfHelper: Int = 4
    /// A wait for the disk takes about as long as so many look-ups in memory.
    private static let keysForMiss: Int = 4
    private static let creditMax: Int = 64
    private static let blocksOfPage: Int = DatabaseKind.pageBytes / 512
    /// Beyond this many waiting pieces, the table's thread has overtaken the helpers.
    private static let waitingMax: Int = 256
    private static let pageCacheBytes: Int = 1 << 20
    private static let idleTime: TimeSpan = .milliseconds(2000)

    private let pool: ThreadPool
    private let vfs: String?
    private let state: Mutex<State>
    /// How many more keys are fetched unless another one needs the disk.
    private let credit: Atomic<Int> = Atomic(0)
    private let waitingCount: Atomic<Int> = Atomic(0)

    init(path: String, vfs: String?, pool: ThreadPool) {
        self.vfs = vfs
        self.pool = pool
        state = Mutex(State(path: path))
    }

    var isWanted: Bool { credit.load(ordering: .relaxed) > 0 }

    /// Runs look-ups, and notices whether they read from the disk.
    func watching<Result>(_ body: () -> Result) -> Result {
        let before = Self.blocksRead
        defer {
            let earned: Int = (Self.blocksRead - before) / Self.blocksOfPage * Self.keysForMiss
            if earned > 0 { credit.store(min(credit.load(ordering: .relaxed) + earned, Self.creditMax), ordering: .relaxed) }
        }
        return body()
    }

    private static var blocksRead: Int {
        var usage = rusage()
        // RUSAGE_THREAD, which Glibc's module does not have.
        return getrusage(1, &usage) == 0 ? usage.ru_inblock : 0
    }

    func fetch(_ keys: [Key]) {
        guard keys.count > 1, waitingCount.load(ordering: .relaxed) < Self.waitingMax else { return }
        credit.subtract(keys.count, ordering: .relaxed)
        state.withLock { state in
            guard let path = state.path else { return }
            if state.helpers.isEmpty { state.helpers = (0..<Self.helperCount).map { _ in Helper(pool) } }
            for start in stride(from: 0, to: keys.count, by: Self.keysOfHelper) {
                state.next = (state.next + 1) % Self.helperCount
                let helper = state.helpers[state.next]
                waitingCount.add(1, ordering: .relaxed)
                helper.queue.enqueue { [self] in lookUp(keys[start...].prefix(Self.keysOfHelper), in: path, helper) }
            }
        }
    }

    /// The table's thread reports any error when it comes to the key.
    private func lookUp(_ keys: ArraySlice<Key>, in path: String, _ helper: Helper) {
        waitingCount.subtract(1, ordering: .relaxed)
        helper.rows.withLock { rows in
            if rows?.path != path {
                rows = StoredRows(path: path, vfs: vfs)
                try? rows?.fitCache(byteCount: Self.pageCacheBytes)
                helper.queue.enqueue(after: Self.idleTime) { helper.rows.withLock { $0 = nil } }
            }
            rows?.beginReading()
            watching { for key in keys { _ = try? rows?.opened().row(of: key) } }
            try? rows?.endReading()
        }
    }

    func use(path: String) { state.withLock { $0.path = path } }

    /// Returns once no helper has the file open.
    func close() {
        for helper in state.withLock({ exchange(&$0, with: State()).helpers }) {
            helper.queue.stop()
            helper.rows.withLock { $0 = nil }
        }
    }
}
