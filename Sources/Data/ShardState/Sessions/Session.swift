import DecreeCommands
import DecreeRows

/// One node's session with a shard: its expiry, and the outcomes that it keeps for retries.
package struct Session: Hashable, Sendable {
    package let id: SessionID
    /// How long the session may stay idle, in milliseconds of the log's stamps. 0 once the session is closed.
    package private(set) var timeToLive: UInt64
    /// The stamp of the session's latest command. For a closed session, the stamp at which it would have expired. It never decreases.
    package private(set) var lastStamp: UInt64
    package private(set) var outcomeCache: SessionOutcomeCache

    init(id: SessionID, timeToLive: UInt64, stamp: UInt64, answeredBelow: UInt64) {
        self.id = id
        self.timeToLive = timeToLive
        lastStamp = stamp
        outcomeCache = SessionOutcomeCache(base: max(1, answeredBelow))
    }

    package func isExpired(at stamp: UInt64) -> Bool {
        let (deadline, overflows) = lastStamp.addingReportingOverflow(timeToLive)
        return !overflows && stamp > deadline
    }

    /// Whether the session was evicted for another one. It accepts no commands, and is remembered only so that it can't be reopened.
    var isClosed: Bool { timeToLive == 0 }

    /// Drops the outcomes, and keeps the expiry time.
    mutating func close() {
        let (deadline, overflows) = lastStamp.addingReportingOverflow(timeToLive)
        self = Session(id: id, timeToLive: 0, stamp: overflows ? .max : deadline, answeredBelow: 1)
    }

    /// Renews the session, and forgets the outcomes below `answeredBelow`, since the client has these answers.
    mutating func renew(at stamp: UInt64, answeredBelow: UInt64) {
        lastStamp = max(lastStamp, stamp)
        outcomeCache.forget(below: answeredBelow)
    }

    /// Returns the outcome of a command that must be refused or was already applied. Returns nil if the command should be applied.
    func knownOutcome(_ sequence: UInt64, after previous: UInt64) -> Outcome? {
        if outcomeCache.hasForgotten(sequence) { return .failed(.alreadyAnswered) }
        if let outcome = outcomeCache[sequence] { return outcome }
        if outcomeCache.isUnapplied(previous) { return .failed(.outOfOrder) }
        // The size limit exempts the lowest unanswered command, since the outcomes of later ones can't be dropped until it is answered.
        let isTooFarAhead = sequence > outcomeCache.base && sequence - outcomeCache.base >= UInt64(Sessions.sequenceDistanceMax)
        if isTooFarAhead || outcomeCache.byteCount >= Sessions.outcomeBytesMax && sequence > outcomeCache.lowestUnanswered {
            return .failed(.sessionFull)
        }
        return nil
    }

    mutating func forget(below sequence: UInt64, except unanswered: [UInt64]) { outcomeCache.forget(below: sequence, except: unanswered) }

    mutating func keep(_ outcome: Outcome, for sequence: UInt64) { outcomeCache.keep(outcome, for: sequence) }
}

extension Session {
    var record: SessionRecord {
        SessionRecord(id: id, timeToLive: timeToLive, lastStamp: lastStamp, answeredBelow: outcomeCache.base, results: outcomeCache.bytes)
    }

    init(record: SessionRecord) throws(CodingError) {
        id = record.id
        timeToLive = record.timeToLive
        lastStamp = record.lastStamp
        outcomeCache = try SessionOutcomeCache(
            base: record.answeredBelow, bytes: record.results, usedCellsMax: Sessions.sequenceDistanceMax)
    }
}
