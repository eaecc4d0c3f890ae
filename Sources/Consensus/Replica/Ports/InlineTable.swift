package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// A table that can answer short reads inline, on the caller's thread. It refuses a read if it is busy or has not applied the `ReadPoint`'s
/// slot, if the read would wait for the disk or take more than some microseconds, or if the answer would be `expiryPending`. A refused read
/// has no effect.
package protocol InlineTable: AnyObject {
    /// Returns the query's outcome, or nil if the table refuses to read inline.
    func answerInline(_ query: Query, at point: ReadPoint) -> Outcome?
    /// Calls `body` with the key's string value without copying it, or with nil if the key does not exist. The bytes are valid only during
    /// the call. Returns false if the table refuses, or if the value is a collection or longer than `ReadPoint.lentBytesMax`.
    func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool
    /// Runs `read` on the table's rows and returns its result, or nil if the table refuses. The rows throw once the work takes too long,
    /// and are valid only during the call.
    func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome?
}

extension InlineTable {
    package func answerInline(_ query: Query, at point: ReadPoint) -> Outcome? { nil }
    package func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool { false }
    package func readInline(at point: ReadPoint, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? { nil }
}

/// The state that an inline read has to see: a slot of the log, and the time by which keys expire.
package struct ReadPoint: Hashable, Sendable {
    /// The longest string that `lendString` lends. The limit is low because the table stays locked while the caller uses the bytes.
    package static let lentBytesMax: Int = 1024

    /// The table has to have applied this slot.
    package let slot: Slot
    package let time: ReadTime

    package init(slot: Slot = .none, time: ReadTime = ReadTime()) {
        self.slot = slot
        self.time = time
    }
}

/// How a read treats time: as of when keys expire, and which deferred commands it waits for.
package struct ReadTime: Hashable, Sendable {
    /// The group's time, in milliseconds since 1970. 0 if it is not known: keys then expire by the log's time.
    package let time: UInt64
    /// If set, a read fails with `expiryPending` when its answer depends on a key that has expired by `time`, but not yet by the log's
    /// time. Another leader might still find that key.
    package let requiresLoggedExpiry: Bool
    package let wait: DeferredCommands.Wait

    package init(time: UInt64 = 0, requiresLoggedExpiry: Bool = false, wait: DeferredCommands.Wait = .writers) {
        self.wait = wait
        self.time = time
        self.requiresLoggedExpiry = requiresLoggedExpiry
    }
}
