/// A session as the table stores it, in one row.
package struct SessionRecord: Hashable, Sendable {
    package let id: SessionID
    /// How long the session may stay idle, in milliseconds of the log's stamps.
    package let timeToLive: UInt64
    /// The stamp of the session's latest command.
    package let lastStamp: UInt64
    /// The client has its answers to the sequence numbers below this one, so the session no longer keeps their outcomes.
    package let answeredBelow: UInt64
    /// The kept outcomes, in the form that `SessionOutcomeCache.swift` describes.
    package let results: [UInt8]

    package init(id: SessionID, timeToLive: UInt64, lastStamp: UInt64, answeredBelow: UInt64, results: [UInt8]) {
        self.id = id
        self.timeToLive = timeToLive
        self.lastStamp = lastStamp
        self.answeredBelow = answeredBelow
        self.results = results
    }
}

/// The changes that the table has to write so that its sessions equal those of the state machine. No session is in both lists.
package struct SessionChanges: Hashable, Sendable {
    /// Sessions that were opened or renewed, ascending by id.
    package let changed: [SessionRecord]
    /// The removed sessions, sorted by id. Some of them may never have been written.
    package let removed: [SessionID]

    package var isEmpty: Bool { changed.isEmpty && removed.isEmpty }
}
