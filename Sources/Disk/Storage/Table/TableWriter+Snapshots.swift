import Paxos
import Rows
import SQLite
import ShardState

/// The part of a table's writer in snapshots. It copies the file, and replaces it with another one.
extension TableWriter {
    /// Call it on the executor.
    func stepSnapshot(at path: String, begins: Bool, _ then: @escaping @Sendable (Result<TableState, StorageError>) -> Void) {
        // The inner value is nil while there is more to copy.
        let result: Result<TableState, StorageError>?? = file.perform { (file) throws(StorageError) in
            do throws(StorageError) {
                if begins { try file.beginBackup(to: path, vfs: medium.vfs) }
                return try file.stepBackup(to: path).map { .success($0) }
            } catch {
                file.backup = nil
                guard error.kind == .full || error.kind == .busy else { throw error }
                return .failure(error)
            }
        }
        guard let result else { return }
        if let result { return then(result) }
        executor.enqueue { [self] in stepSnapshot(at: path, begins: false, then) }
    }

    /// Replaces the open file, and its state, with the file at `path`. It retries while a lock or a full disk blocks it.
    func switchOver(to path: String, _ expected: TableState, then: @escaping @Sendable (TableState, StateMachine) -> Void) {
        executor.enqueue { [self] in
            let found: Result<(TableState, StateMachine), StorageError>? = file.attempt { (file) throws(StorageError) in
                let next = try TableFile(path: path, medium: medium, expected: expected)
                next.connection.setBusyTimeout(milliseconds: Int32(Database.busySliceMilliseconds))
                let machine = try next.machine()
                file = next
                return (file.state, machine)
            }
            switch found {
            case nil: return
            case .success(let (state, machine)): then(state, machine)
            case .failure: executor.enqueue(after: Self.retryInterval) { [self] in switchOver(to: path, expected, then: then) }
            }
        }
    }
}
