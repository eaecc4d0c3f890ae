package import DecreeRows
import Synchronization

/// Remembers how a node's scripts (by hash) and functions (by name) have behaved, to choose the cheapest way of running them next time. A
/// wrong guess does no harm: that run has no effect, and the script runs again in a way that suits it.
package final class ScriptHistory: Sendable {
    package struct ScriptBehavior: Sendable {
        /// Whether the script has always used the keys of only one shard. Nil until it has run once. Only if this is true may the later
        /// commands of a pipeline be sent before the script has answered.
        package var usesOnlyOneShard: Bool?
        /// How many more runs have to write nothing before the script is presumed to be read-only, and is sent as a read. Nil until it has
        /// run once.
        package private(set) var runsUntilPresumedReadOnly: Int?

        private static let readOnlyRunsNeededAfterWrite = 8

        package var isPresumedReadOnly: Bool { runsUntilPresumedReadOnly == 0 }

        package mutating func recordRun(isRead: Bool) {
            runsUntilPresumedReadOnly = isRead ? max((runsUntilPresumedReadOnly ?? 0) - 1, 0) : Self.readOnlyRunsNeededAfterWrite
        }
    }

    private static let recordsMax: Int = 4096

    private let records = Mutex<[HashedKey: ScriptBehavior]>([:])

    package init() {}

    /// The record of the script or function with this hash or name. Transactions pass nil, and share one record.
    package subscript(name: Bytes?) -> ScriptBehavior { records.withLock { $0[HashedKey(name ?? [])] } ?? ScriptBehavior() }

    package func update(_ name: Bytes?, _ change: (inout ScriptBehavior) -> Void) {
        records.withLock { records in
            if records.count >= Self.recordsMax { records = [:] }
            change(&records[HashedKey(name ?? []), default: ScriptBehavior()])
        }
    }

    package func removeAll() { records.withLock { $0 = [:] } }
}
