import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import Synchronization

/// Collects a store's work. The simulation takes it from here, and runs it when its virtual time has come.
final class VirtualExecutor: StorageExecutor {
    struct Work: Sendable {
        let delay: TimeSpan?
        let body: @Sendable () -> Void
    }

    private let work = Mutex<[Work]>([])
    /// Set by the executor's thread while that thread has no work.
    let isIdle = Atomic(false)
    let allowsInlineWork = Atomic(false)
    /// Whether work ran inline on the event loop, and the executor's thread has not processed the results yet.
    let hasRunInline = Atomic(false)
    /// The virtual time that the current work item takes.
    let latency = Mutex<TimeSpan>(.zero)

    func enqueue(_ body: @escaping @Sendable () -> Void) { work.withLock { $0.append(Work(delay: nil, body: body)) } }

    func enqueue(after delay: TimeSpan, _ body: @escaping @Sendable () -> Void) {
        work.withLock { $0.append(Work(delay: delay, body: body)) }
    }

    func runIfIdle(_ body: () -> Bool) -> Bool {
        guard isIdle.load(ordering: .relaxed), work.withLock({ $0.allSatisfy { $0.delay != nil } }), body() else { return false }
        hasRunInline.store(true, ordering: .relaxed)
        return true
    }

    func runReadOnlyEvenIfBusy(_ body: () -> Bool) -> Bool {
        guard allowsInlineWork.load(ordering: .relaxed), body() else { return false }
        hasRunInline.store(true, ordering: .relaxed)
        return true
    }

    func measureDuration(_ body: () -> Void) -> TimeSpan {
        body()
        return latency.withLock { $0 }
    }

    func take() -> [Work] {
        work.withLock { work in
            defer { work = [] }
            return work
        }
    }
}

/// The simulated thread of one file. It runs work items one at a time. Each takes some virtual time, and its effect reaches the disk at the
/// end of that time.
final class VirtualThread {
    let executor = VirtualExecutor()
    /// The checks of the file that this thread writes.
    var file: FileCheck?
    /// Examines what a work item left on the disk, before its results are reported.
    var inspect: (() -> Void)?
    /// Called when the thread gets work.
    var willWork: (() -> Void)?
    private unowned let process: NodeProcess
    private let latency: () -> TimeSpan
    private var queue: ArraySlice<@Sendable () -> Void> = []
    private var isBusy = false
    /// Set at the end of the process. `process` may be gone from then on.
    private var isOver = false

    init(process: NodeProcess, latency: @escaping () -> TimeSpan) {
        self.process = process
        self.latency = latency
    }

    /// Takes new work from the executor. The disk continues while its process is paused, but does nothing for a process that has ended.
    func fetch() {
        for work in executor.take() {
            willWork?()
            guard let delay = work.delay else {
                queue.append(work.body)
                continue
            }
            process.simulation.after(delay) { [weak self] in
                guard let self, !isOver else { return }
                queue.append(work.body)
                startNext()
            }
        }
        startNext()
        if executor.hasRunInline.exchange(false, ordering: .relaxed), !isOver { process.storageHasWorked() }
    }

    func drop() {
        isOver = true
        queue = []
        _ = executor.take()
    }

    private func startNext() {
        executor.isIdle.store(!isOver && queue.isEmpty && process.simulation.limits.runsInlineWork, ordering: .relaxed)
        executor.allowsInlineWork.store(!isOver && process.simulation.limits.runsInlineWork, ordering: .relaxed)
        guard !isBusy, !queue.isEmpty, !isOver else { return }
        isBusy = true
        let time = latency()
        executor.latency.withLock { $0 = time }
        process.simulation.after(time) { [weak self] in
            guard let self, !isOver else { return }
            let body = queue.removeFirst()
            // An `ArraySlice` would keep the removed closures alive.
            if queue.isEmpty { queue = [] }
            isBusy = false
            let bytesBefore = process.node.bytesWrittenToLogs
            body()
            if !process.node.disk.isHalted { inspect?() }
            if let problem = file?.logProblem(since: bytesBefore) { process.simulation.fail("\(problem) (\(process.node.id))") }
            process.storageHasWorked()
            // The work may have enqueued more, on this thread and on others.
            if !isOver { process.fetchStorageWork() }
        }
    }
}

/// Collects what a node's stores report, until the node's event loop takes it.
final class StorageReports: Sendable {
    struct Contents: Sendable {
        /// The shards whose ledgers have committed, by index.
        var committed: [Int] = []
        /// Whether the mailbox contains an event that a replica waits for.
        var isAwaited = false
        var failure: StorageError?
        /// Repairs that storage made by itself, and work that it could not do.
        var notices: [String] = []
    }

    let mailbox = StorageMailbox()
    private let contents = Mutex(Contents())

    init() { mailbox.startNotifying { [weak self] in self?.contents.withLock { $0.isAwaited = true } } }

    func handlers(shard ordinal: Int) -> StorageHandlers {
        StorageHandlers(
            onCompletion: { event in
                if case .ledgerCommitted = event { self.contents.withLock { $0.committed.append(ordinal) } }
                self.mailbox.post(event, fromShard: ordinal)
            },
            onFailure: { error in self.contents.withLock { $0.failure = $0.failure ?? error } }, onStall: { _ in },
            onOperatorNotice: { notice in self.contents.withLock { $0.notices.append(notice) } })
    }

    var failure: StorageError? { contents.withLock { $0.failure } }

    func takeNotices() -> [String] {
        contents.withLock { contents in
            defer { contents.notices = [] }
            return contents.notices
        }
    }

    func take() -> Contents {
        contents.withLock { contents in
            defer { contents = Contents(failure: contents.failure) }
            return contents
        }
    }
}
