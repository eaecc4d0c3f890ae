package import Paxos
import Rows
import ShardState

/// How far the file of a replica's table has come. The node may run.
package struct TableProgress {
    package let appliedUpTo: Slot
    /// The first slot of a transaction across shards that is prepared, and whose writes the rows do not have yet.
    package let undecided: Slot?

    package init(path: String) throws(StorageError) {
        let found: (Slot, Slot?)? = try Reading.file(path, .table) { (connection) throws(StorageError) -> (Slot, Slot?) in
            let slots: [UInt64] = try PartRows.read(connection, path).all.map(\.open).filter(\.isUndecided).map(\.slot)
            return (try TableState.read(connection, path)?.appliedUpTo ?? Slot.none, slots.min().map { Slot($0) })
        }
        guard let found else { throw .damaged(path, "it is missing or empty") }
        (appliedUpTo, undecided) = found
    }

    /// Whether the file has rows that a flush has taken from clients, and has yet to delete.
    package static func hasFlushedRows(path: String) throws(StorageError) -> Bool {
        try Reading.file(path, .table) { (connection) throws(StorageError) in try !DeferredRows.read(connection, path).flushedRows.isEmpty }
            ?? false
    }
}
