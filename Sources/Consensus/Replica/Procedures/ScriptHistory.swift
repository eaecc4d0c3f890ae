package import DecreeRows
import Synchronization

/// Remembers how a node's scripts and functions have run, by their hashes and names. It holds only guesses: a script that does something
/// else next time has no effect, and runs again in another way.
package final class ScriptHistory: Sendable {
    package struct Record: Sendable {
        /// Whether the script has always kept to the keys of one shard; nil before its first answer. Only then may a pipeline's later
        /// commands be sent before it has answered.
        package var staysInShard: Bool?
        /// How many more runs have to write nothing before the script counts as a reader. Nil before the first answer.
        package private(set) var readOnlyRunsNeeded: Int?

        private static let readOnlyRunsNeededAfterWrite = 8

        package var isReader: Bool { readOnlyRunsNeeded == 0 }

        package mutating func addRun(isRead: Bool) {
            readOnlyRunsNeeded = isRead ? max((readOnlyRunsNeeded ?? 0) - 1, 0) : Self.readOnlyRunsNeededAfterWrite
        }
    }

    private static let recordsMax: Int = 4096

    private let records = Mutex<[HashedKey: Record]>([:])

    package init() {}

    /// The record of the script or function with this hash or name. Transactions pass nil, and share one record.
    package subscript(name: Bytes?) -> Record { records.withLock { $0[HashedKey(name ?? [])] } ?? Record() }

    package func update(_ name: Bytes?, _ change: (inout Record) -> Void) {
        records.withLock { records in
            if records.count >= Self.recordsMax { records = [:] }
            change(&records[HashedKey(name ?? []), default: Record()])
        }
    }

    package func removeAll() { records.withLock { $0 = [:] } }
}
