import DecreeReplica
import DecreeSQLite
import DecreeShardState
import Synchronization

/// Answers the reads that are too long for the table's thread, one after the other, on an executor of its own. Each read sees the rows
/// through a `TableView`.
final class LongReadRunner: Sendable {
    private let executor: any StorageExecutor
    private let handlers: StorageHandlers
    /// Queries with numbers up to this one are skipped, since the replica no longer wants their answers.
    private let lastCancelledQueryNumber = Atomic<UInt64>(0)
    private let isClosed = Atomic<Bool>(false)

    init(executor: any StorageExecutor, handlers: StorageHandlers) {
        self.executor = executor
        self.handlers = handlers
    }

    func cancelQueries(through number: UInt64) { lastCancelledQueryNumber.store(number, ordering: .relaxed) }
    func close() { isClosed.store(true, ordering: .relaxed) }

    /// Answers the read, and then calls `done`: with the error if the rows could not be read, and otherwise with nil.
    func answer(_ read: LongReadViews.Read, from source: LongReadViews.ViewAndChanges, done: @escaping @Sendable (StorageError?) -> Void) {
        executor.enqueue { [self] in
            guard !isClosed.load(ordering: .relaxed) else { return }
            do {
                handlers.onCompletion(try computeAnswerEvent(for: read, source))
                done(nil)
            } catch {
                done(StorageError(reading: error, path: source.view.path))
            }
        }
    }

    private func computeAnswerEvent(for read: LongReadViews.Read, _ source: LongReadViews.ViewAndChanges) throws -> StorageEvent {
        switch read {
        case .readThroughLog(let read):
            .readThroughLogAnswered(AppliedCommand(read.command.id, late: try source.read { try read.outcome(from: $0) }))
        case .query(let number, _, _, _) where number <= lastCancelledQueryNumber.load(ordering: .relaxed):
            .longReadAnswered(number: number, nil)
        case .query(let number, let query, let time, let machine):
            .longReadAnswered(number: number, try source.read { try $0.answer(query, at: time, machine) })
        }
    }
}
