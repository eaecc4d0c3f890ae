import DecreeCommands
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DequeModule
import Synchronization

/// Answers the reads that are too long for the table's thread, one after the other, on an executor of its own. Each read sees the rows
/// through a `TableView`.
final class LongReadRunner: Sendable {
    /// Called when a read has ended: with the error if the rows could not be read, and otherwise with nil.
    typealias Completion = @Sendable (StorageError?) -> Void

    private struct QueuedRead: Sendable {
        let path: String
        let answer: @Sendable () throws -> StorageEvent
        let done: Completion
    }

    private let executor: any StorageExecutor
    private let handlers: StorageHandlers
    private let queue = Mutex<Deque<QueuedRead>>([])
    private let isClosed = Atomic<Bool>(false)

    init(executor: any StorageExecutor, handlers: StorageHandlers) {
        self.executor = executor
        self.handlers = handlers
    }

    func close() { isClosed.store(true, ordering: .relaxed) }

    /// Queues a long read that came through the Paxos log, behind all earlier reads.
    func answer(_ logged: LongReadViews.ReadOnView, done: @escaping Completion) {
        let work = QueuedRead(
            path: logged.view.path, answer: { .readThroughLogAnswered(AppliedCommand(logged.read.command.id, late: try logged.outcome())) },
            done: done)
        queue.withLock { $0.append(work) }
        executor.enqueue { [self] in answerNextRead() }
    }

    /// Queues a long query ahead of the waiting reads that came through the Paxos log. Those don't starve, since the replica sends only one
    /// such query at a time.
    func answer(_ query: Query, at time: ReadTime, _ machine: StateMachine, on view: TableView, done: @escaping Completion) {
        let work = QueuedRead(
            path: view.path, answer: { .longReadAnswered(try view.read { try $0.answer(query, at: time, machine) }) }, done: done)
        queue.withLock { $0.prepend(work) }
        executor.enqueue { [self] in answerNextRead() }
    }

    private func answerNextRead() {
        guard let work = queue.withLock({ $0.popFirst() }), !isClosed.load(ordering: .relaxed) else { return }
        do {
            handlers.onCompletion(try work.answer())
            work.done(nil)
        } catch {
            work.done(StorageError(reading: error, path: work.path))
        }
    }
}
