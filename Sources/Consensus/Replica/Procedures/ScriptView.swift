package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import Synchronization

/// The rows that a slow script reads on its own thread, without a trip to the table's. After a call has thrown, the run counts for nothing.
package final class ScriptView: Sendable {
    private struct State {
        /// Nil once the view is closed.
        var rows: (any RowsView)?
        /// The collections that the script has found before it had the view, by their numbers.
        var unchecked: [UInt64: (key: Key, row: FoundRow)]
        var failure: LockedRows.Failure?
    }

    /// Counts the stored keys and elements that a script has found. A script reads each key once, but may read an element without end.
    private struct Progress {
        var keyCount: UInt64 = 0
        var readElementCount: UInt64 = 0
        var storedElementCount: UInt64 = 0

        var count: Int64 { Int64(keyCount + min(readElementCount, storedElementCount)) }

        mutating func add(_ row: FoundRow) {
            keyCount += 1
            if case .collection(let collection) = row.content { storedElementCount &+= collection.count }
        }
    }

    /// Several times what a key or an element costs a script on a busy machine.
    private static let overtimeOfRow = TimeSpan(nanoseconds: 250_000)

    private let state: Mutex<State>
    /// It has its own lock, since the event loop must not wait for a read of the disk.
    private let progress: Mutex<Progress>
    /// Nil if no key is locked or has left.
    private let machine: StateMachine?
    private let overtimeMax: TimeSpan

    package init(_ rows: any RowsView, _ machine: StateMachine, collections: [UInt64: (key: Key, row: FoundRow)], overtimeMax: TimeSpan) {
        var progress = Progress()
        for found in collections.values { progress.add(found.row) }
        state = Mutex(State(rows: rows, unchecked: collections))
        self.progress = Mutex(progress)
        self.overtimeMax = overtimeMax
        self.machine = machine.areAllKeysFree ? nil : machine
    }

    var failure: LockedRows.Failure? { state.withLock { $0.failure } }

    /// How long the script may run beyond its time limit. Work on stored data earns this time, and an endless loop does not.
    package var overtime: TimeSpan { min(Self.overtimeOfRow * progress.withLock { $0.count }, overtimeMax) }

    /// The row may have expired.
    package func row(of key: Key) throws -> FoundRow? {
        let row = try read { rows in
            if let obstacle = obstacle(to: key) { throw obstacle }
            return try rows.row(of: key)
        }
        if let row { progress.withLock { $0.add(row) } }
        return row
    }

    package func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        progress.withLock { $0.readElementCount += 1 }
        return try read(collection) { try $0.element(at: subkey, of: collection) }
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        let elements = try read(collection) { try $0.elements(in: range, of: collection, limit: limit) }
        progress.withLock { $0.readElementCount += UInt64(elements.count) }
        return elements
    }

    package func close() { state.withLock { $0.rows = nil } }

    private func obstacle(to key: Key) -> LockedRows.Failure? {
        guard let machine else { return nil }
        guard machine.transfers.serves(key) else { return .moved([key]) }
        guard machine.deferred.use(key) else { return nil }
        return machine.deferred.stall(.rows(keys: [key]), for: .users) ? .undecided : .locked
    }

    private func read<Value: Sendable>(_ collection: UInt64? = nil, _ body: (any RowsView) throws -> Value) throws -> Value {
        try state.withLock { state in
            do {
                guard let rows = state.rows else { throw LockedRows.Failure.unavailable }
                // A collection's row has the sum of its elements' checksums. So the same row stands for the same elements.
                if let collection, let found = state.unchecked.removeValue(forKey: collection), try rows.row(of: found.key) != found.row {
                    throw LockedRows.Failure.conflict
                }
                return try body(rows)
            } catch {
                state.failure = error as? LockedRows.Failure ?? .unreadableView
                throw error
            }
        }
    }
}
