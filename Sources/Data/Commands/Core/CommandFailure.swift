/// The reason why an applied command changed nothing. It is the same on every replica.
package enum CommandFailure: UInt8, Error, Hashable, Sendable {
    case notAnInteger = 1
    case overflow = 2
    case valueTooLarge = 3
    /// The session is unknown or has expired; this attempt was not applied.
    case noSession = 4
    /// The session has already discarded the outcome of this sequence number; this attempt was not applied.
    case alreadyAnswered = 5
    /// The session already stores the maximum number of outcomes that its client has not received; this attempt was not applied.
    case sessionFull = 6
    /// The command sent before this one has not been applied, or a script's preconditions do not hold. This attempt was not applied.
    case outOfOrder = 7
    case notADecimal = 8
    case notFinite = 9
    case noSuchKey = 10
    /// The values are too long for `LCS`: its dynamic programming table would be too large.
    case comparisonTooLarge = 11
    /// A key has expired, but its removal is not in the log yet. The replica handles this failure itself.
    case expiryPending = 12
    case answersTooLarge = 13
    case noLibrary = 14
    case libraryExists = 15
    case functionExists = 16
    case wrongKind = 17
    case fieldNotAnInteger = 18
    case fieldNotADecimal = 19
    case scoreNotANumber = 20
    case indexOutOfRange = 21
    case noGroup = 22
    case groupExists = 23
    case streamIDTooSmall = 24
    case streamFull = 25
    case streamMissing = 26
    case scoresNotNumbers = 27
    case streamBehindLast = 28
    case streamBehindRemoved = 29
    case streamCountTooSmall = 30
    /// Another shard owns the key, or the key is moving to another shard.
    case keysElsewhere = 31
    /// A newer attempt to move the keys has superseded this one.
    case transferOutdated = 32
    /// The shard that should receive keys already has keys of its own.
    case shardNotEmpty = 33
    case notAHyperLogLog = 41
    /// The member at the center of a geospatial search does not exist.
    case noCenterMember = 42
    /// The read is too much work for the table's thread. The client's node sends it again, as a procedure.
    case needsProcedure = 43
    /// The command is in the log, but will be applied later. Clients never see `deferred`, `locked` or `takesLong`.
    case deferred = 44
    /// One of the keys is locked by an earlier command that has not finished.
    case locked = 45
    /// The read or transaction takes too long for the table's thread, and had no effect. It is retried on a view of the table.
    case takesLong = 46
    /// A cross-shard transaction conflicts with another command. Its coordinator retries.
    case conflict = 47
    /// One of the keys is locked by a cross-shard transaction whose commit or abort is overdue.
    case undecided = 48
    /// A clock reset failed, because no quorum of the nodes' wall clocks agrees on the time.
    case clocksDisagree = 49
    /// A clock reset can't start, because a split, a merge or another reset is in progress.
    case resetBlocked = 50
    /// The transaction can't run in steps, and would block all other keys of its shard for too long.
    case tooMuchWork = 51
    /// Like `tooMuchWork`, but the transaction failed only because it had to wait for locked keys. A retry runs at the leader.
    case tooMuchWorkAfterWaiting = 52

    package var errorText: String {
        switch self {
        case .notAnInteger: "ERR value is not an integer or out of range"
        case .overflow: "ERR increment or decrement would overflow"
        case .notADecimal: "ERR value is not a valid float"
        case .notFinite: "ERR increment would produce NaN or Infinity"
        case .clocksDisagree: "ERR the clocks of the shard's nodes differ by more than a second: nothing happened, synchronise them first"
        case .resetBlocked: "BUSY a split, a merge or another clock reset is in progress: nothing happened, try again after it"
        case .tooMuchWork: "ERR the transaction would hold up a shard for too long: nothing happened, send its long commands alone"
        case .tooMuchWorkAfterWaiting:
            "BUSY the transaction is long, and other commands were using its keys: nothing happened, send it again"
        case .noSuchKey: "ERR no such key"
        case .keysElsewhere: "TRYAGAIN the keys are moving to another shard: nothing happened"
        case .transferOutdated: "ERR the keys have begun to move again: nothing happened"
        case .shardNotEmpty: "ERR keys can only move to a shard that has none: nothing happened"
        case .expiryPending: "UNAVAILABLE a key has just expired: nothing happened"
        case .answersTooLarge:
            "ERR the answer takes more than \(Outcome.bytesMax >> 20) MiB, or \(Outcome.transactionBytesMax >> 20) MiB in a transaction, or more than one node sends another: nothing happened, ask for less"
        case .wrongKind: "WRONGTYPE Operation against a key holding the wrong kind of value"
        case .fieldNotAnInteger: "ERR hash value is not an integer"
        case .fieldNotADecimal: "ERR hash value is not a float"
        case .scoreNotANumber: "ERR resulting score is not a number (NaN)"
        case .scoresNotNumbers: "ERR One or more scores can't be converted into double"
        case .indexOutOfRange: "ERR index out of range"
        case .noGroup: "NOGROUP No such key or consumer group"
        case .groupExists: "BUSYGROUP Consumer Group name already exists"
        case .streamIDTooSmall: "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        case .streamBehindLast: "ERR The ID specified in XSETID is smaller than the target stream top item"
        case .streamBehindRemoved: "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"
        case .streamCountTooSmall: "ERR The entries_added specified in XSETID is smaller than the target stream length"
        case .streamFull: "ERR The stream has exhausted the last possible ID, unable to add more items"
        case .streamMissing:
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
        case .notAHyperLogLog: "WRONGTYPE Key is not a valid HyperLogLog string value."
        case .noCenterMember: "ERR could not decode requested zset member"
        case .needsProcedure: "ERR the search has too many members to look at: nothing happened"
        case .deferred: "INDETERMINATE the command waits for a long one: it will happen"
        case .locked, .takesLong: "UNAVAILABLE a long command is in progress: nothing happened"
        case .conflict: "BUSY other commands have used the keys again and again: nothing happened"
        case .undecided:
            "UNAVAILABLE a key is locked by a transaction that waits for another shard: nothing happened; decree status names it"
        case .noLibrary: "ERR Library not found"
        case .libraryExists: "ERR Library already exists"
        case .functionExists: "ERR Function already exists"
        case .comparisonTooLarge: "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
        case .valueTooLarge: "ERR string exceeds maximum allowed size (value-bytes)"
        // An earlier attempt may have been applied, so it could be wrong to report a definite failure.
        case .noSession: "INDETERMINATE the node's session with the shard has expired"
        case .alreadyAnswered: "INDETERMINATE the command has been answered before"
        case .sessionFull: "BUSY the node's session with the shard has reached its limit of unanswered results"
        case .outOfOrder: "UNAVAILABLE the command came before one that was handed over earlier: nothing happened"
        }
    }
}
