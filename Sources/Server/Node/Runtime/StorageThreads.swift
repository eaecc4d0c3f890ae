import DecreeSQLite
import DecreeStorage
import Dispatch
import Synchronization

/// A node's thread pools for file I/O. Their size is bounded, whatever the number of shards.
struct StorageThreads {
    /// One replica's serial queues, one for each kind of work.
    struct Queues: Sendable {
        let ledger: SerialQueue
        let table: SerialQueue
        let writer: SerialQueue
        let snapshots: SerialQueue
        /// The queue for long reads.
        let reader: SerialQueue

        /// Returns once everything that was enqueued is done.
        func stop() { for queue in [reader, ledger, table, writer, snapshots] { queue.stop() } }
    }

    private let timer: SerialThread
    private let ledgerPool: ThreadPool
    private let tablePool: ThreadPool
    private let writerPool: ThreadPool
    private let snapshots: ThreadPool
    private let readerPool: ThreadPool

    /// The limit on ledger threads. It is higher than for the other pools, whose threads keep a core busy instead of waiting for syncs.
    private static let ledgerThreadsMax = 16
    private static let threadsMax = 8
    /// The limit on threads for long reads. It is low, since each of them may hold a reply of the maximum size.
    private static let readerThreadsMax: Int = 2

    init() throws(StorageError) {
        let timer = try SerialThread(name: "timer")
        func pool(_ name: String, _ threadsMax: Int) throws(StorageError) -> ThreadPool {
            try ThreadPool(name: name, threadsMax: threadsMax, timerThread: timer)
        }
        ledgerPool = try pool("ledger", Self.ledgerThreadsMax)
        tablePool = try pool("table", Self.threadsMax)
        writerPool = try pool("writer", Self.threadsMax)
        snapshots = try pool("files", Self.threadsMax)
        readerPool = try pool("reader", Self.readerThreadsMax)
        self.timer = timer
    }

    /// A further pool, which its owner has to stop first.
    func makePool(named name: String, threadsMax: Int) throws(StorageError) -> ThreadPool {
        try ThreadPool(name: name, threadsMax: threadsMax, timerThread: timer)
    }

    func makeQueues() -> Queues {
        Queues(
            ledger: SerialQueue(ledgerPool), table: SerialQueue(tablePool), writer: SerialQueue(writerPool),
            snapshots: SerialQueue(snapshots),
            reader: SerialQueue(readerPool))
    }

    /// Calls `body` with each index of `queues`, on that ledger's thread. Returns once all calls have ended.
    func runOnLedgerThreads<Success: Sendable>(
        _ queues: [Queues], _ body: @escaping @Sendable (Int) throws(StorageError) -> Success
    ) -> [Result<Success, StorageError>] {
        let results = Mutex<[Result<Success, StorageError>?]>(Array(repeating: nil, count: queues.count))
        let all = DispatchGroup()
        for (index, own) in queues.enumerated() {
            all.enter()
            own.ledger.enqueue {
                let result = Result { () throws(StorageError) in try body(index) }
                results.withLock { $0[index] = result }
                all.leave()
            }
        }
        all.wait()
        return results.withLock { $0.compactMap(\.self) }
    }

    /// Stops the threads. Stop the queues first, since their last work needs the threads.
    func stop() {
        for pool in [ledgerPool, tablePool, writerPool, snapshots, readerPool] { pool.stop() }
        timer.stop()
    }
}
