package import DecreeRows
package import DecreeShardState
import Synchronization

/// A fixed state of the table that a slow script reads on its own thread, without a switch to the table's thread. Once a call has thrown,
/// the run's result is discarded.
package final class ScriptTableView: Sendable {
    private struct State {
        /// The table's rows. Nil once the view is closed.
        var rows: (any RowsView)?
        /// The collections whose rows the script read before this view was opened, by ID. At the first use of each, the view checks that it
        /// has not changed in between.
        var collectionsReadBeforeOpening: [UInt64: (key: Key, row: FoundRow)]
        var failure: SlowScriptRows.Failure?
    }

    private let state: Mutex<State>
    /// Kept to detect locked or moved keys. Nil if there are none.
    private let stateMachine: StateMachine?

    package init(_ rows: any RowsView, _ machine: StateMachine, collections: [UInt64: (key: Key, row: FoundRow)]) {
        state = Mutex(State(rows: rows, collectionsReadBeforeOpening: collections))
        self.stateMachine = machine.areAllKeysFree ? nil : machine
    }

    var failure: SlowScriptRows.Failure? { state.withLock { $0.failure } }

    /// Returns the key's row, or nil if it has none. The caller has to check whether it has expired.
    package func row(of key: Key) throws -> FoundRow? {
        try read { rows in
            if let blocker = failureIfLockedOrMoved(key: key) { throw blocker }
            return try rows.row(of: key)
        }
    }

    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try read(collection) { try $0.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try read(collection) { try $0.elements(in: range, of: collection, limit: limit) }
    }

    package func close() { state.withLock { $0.rows = nil } }

    private func failureIfLockedOrMoved(key: Key) -> SlowScriptRows.Failure? {
        guard let stateMachine else { return nil }
        guard stateMachine.transfers.serves(key) else { return .keysMovedToOtherShard([key]) }
        guard stateMachine.deferred.use(key) else { return nil }
        return stateMachine.deferred.stall(.rows(keys: [key]), for: .users) ? .lockedByUndecidedTransaction : .keyLocked
    }

    private func read<Value: Sendable>(_ collection: UInt64? = nil, _ body: (any RowsView) throws -> Value) throws -> Value {
        try state.withLock { state in
            do {
                guard let rows = state.rows else { throw SlowScriptRows.Failure.unavailable }
                // Fail if the collection has changed since the script read its row. The row holds the sum of the elements' checksums, so an
                // unchanged row means unchanged elements.
                if let collection, let found = state.collectionsReadBeforeOpening.removeValue(forKey: collection),
                    try rows.row(of: found.key) != found.row
                {
                    throw SlowScriptRows.Failure.readSetChanged
                }
                return try body(rows)
            } catch {
                state.failure = error as? SlowScriptRows.Failure ?? .tableViewUnreadable
                throw error
            }
        }
    }
}
