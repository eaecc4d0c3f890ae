package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A table that can answer short reads inline, on the caller's thread. It refuses a read, with no effect, if it is busy or has not applied
/// the required slot, if the read would wait for the disk or take more than some microseconds, or if the answer depends on a key whose
/// expiry is not in the log yet.
package protocol InlineTable: AnyObject {
    /// Returns the query's outcome, or nil if the table refuses to read inline.
    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome?
    /// Calls `body` with the key's string value without copying it, or with nil if the key does not exist. The bytes are valid only during
    /// the call. Returns false if the table refuses, or if the value is a collection or longer than `borrowedValueBytesMax`.
    func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool
    /// Runs `read` on the table's rows and returns its result, or nil if the table refuses. The rows are valid only during the call, and an
    /// access to them throws once the read has taken too long.
    func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome?
}

extension InlineTable {
    package func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? { nil }
    package func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        false
    }
    package func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? { nil }
}

/// What a read on the caller's thread requires of the table: the slot that it must have applied, and the time as of which keys expire.
package struct InlineReadRequirements: Hashable, Sendable {
    /// The longest value that `withStringValue` passes on. The limit is low because the table stays locked while the caller uses the bytes.
    package static let borrowedValueBytesMax: Int = 1024

    package let requiredAppliedSlot: Slot
    package let readTime: ReadTime

    package init(requiredAppliedSlot: Slot = .none, readTime: ReadTime = ReadTime()) {
        self.requiredAppliedSlot = requiredAppliedSlot
        self.readTime = readTime
    }
}

/// The conditions under which a read runs: the time against which it checks TTLs, and which unfinished commands it has to wait for.
package struct ReadTime: Hashable, Sendable {
    /// The time on the replicas' shared clock for TTLs, in milliseconds since 1970. 0 if it is not known: keys then expire as of the newest
    /// time in an applied entry.
    package let groupClockMilliseconds: UInt64
    /// If set, a read fails with `expiryPending` when it meets a key that has expired by `groupClockMilliseconds`, but not by the newest
    /// time in an applied entry. Reporting that key as gone would be unsafe, since a later leader with a slower clock could still find it.
    package let failsOnUnloggedExpiry: Bool
    package let deferredCommandsToAwait: DeferredCommands.ReadWaitPolicy

    package init(
        groupClockMilliseconds: UInt64 = 0, failsOnUnloggedExpiry: Bool = false,
        deferredCommandsToAwait: DeferredCommands.ReadWaitPolicy = .writers
    ) {
        self.deferredCommandsToAwait = deferredCommandsToAwait
        self.groupClockMilliseconds = groupClockMilliseconds
        self.failsOnUnloggedExpiry = failsOnUnloggedExpiry
    }
}
