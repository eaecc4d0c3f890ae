/// A client's command for keys of one shard. Keys and values are bytes.
package enum Command: Hashable, Sendable {
    case query(Query)
    case mutation(Mutation)

    /// The feature level that a group must have for this command.
    package var neededLevel: UInt16 {
        switch self {
        case .query(let query): query.neededLevel
        case .mutation(let mutation): mutation.neededLevel
        }
    }
}

/// A command that reads and changes nothing.
package enum Query: Hashable, Sendable {
    case get(key: [UInt8])
    case getMany(keys: [[UInt8]])
    /// Counts the existing keys. A key named twice counts twice.
    case exists(keys: [[UInt8]])
    case length(key: [UInt8])
    case type(key: [UInt8])
    /// Returns keys with row ids above `after`, ascending by row id. Looks at no more than `count` rows. `pattern` is a Redis glob. With `kind`, only
    /// such keys. Without a database, returns those of all, as they are stored.
    case scan(after: UInt64, count: Int, pattern: [UInt8]?, kind: KeyKind? = nil, in: Database? = .first)
    /// How many keys the first database has.
    case count
    /// The same for each database.
    case databaseSizes
    /// Returns a random key, drawn with `seed`. All keys are about equally likely.
    case randomKey(seed: UInt64, in: Database = .first)
    /// Part of a value. Nil only if the key does not exist.
    case range(key: [UInt8], ValueRange)
    /// Counts the bits that are 1.
    case countBits(key: [UInt8], ValueRange)
    /// The position of the first bit that is 1, or 0; -1 if there is none. Behind a value are zeros, unless the range says where it ends.
    case findBit(key: [UInt8], isOne: Bool, ValueRange)
    case readBits(key: [UInt8], fields: [BitField])
    case commonSubsequence(key: [UInt8], other: [UInt8], answer: SubsequenceAnswer)
    /// In milliseconds: how long the key will live, or with `isInstant` the time at which it expires. -1 if it does not expire, and -2 if it
    /// does not exist.
    case timeToLive(key: [UInt8], isInstant: Bool)
    /// For each key the slot of the command that wrote it last. If it does not exist, its version in `AbsentKeys`, or 0.
    case modifiedSlots(keys: [[UInt8]])
    /// A transaction that only reads.
    case transaction(Transaction)
    /// The shard's function libraries, each in its byte form.
    case libraries
    case collection(CollectionCommand)
    /// The rows of keys, as scripts need them: of each the value, the kind of collection (0 for a string), and when it expires (0 for never).
    case rows(keys: [[UInt8]])
    /// The answers to `rows` and `modifiedSlots` for keys that another shard gets, whoever serves them.
    case movingRows(keys: [[UInt8]])
    /// The transfers of the shard's keys, each in its byte form.
    case transfers
    /// Places and values of elements, in turn.
    case elements(of: UInt64, ElementRange, limit: Int)
    /// Only as the first command of a script's effects. It answers nothing.
    case premises(Premises)
    /// The largest id of a row, and the number of rows. One of them changes whenever a key comes or goes.
    case keySet
    /// The shard's `AbsentKeys`, in their byte form.
    case absentKeys

    package enum SubsequenceAnswer: Hashable, Sendable {
        case text
        case length
        /// The length, and then for each part that the values have in common its first and last position in the one and in the other. From
        /// the last part to the first; shorter ones than `lengthMin` are left out.
        case matches(lengthMin: Int64)
    }
}

/// A command that writes, and therefore goes through the log.
package enum Mutation: Hashable, Sendable {
    case set(key: [UInt8], value: [UInt8], condition: Condition, returnsPrevious: Bool)
    /// Sets all pairs at one slot, or none.
    case setMany(pairs: [Pair])
    case delete(keys: [[UInt8]])
    case getAndDelete(key: [UInt8])
    /// Valkey's `DELIFEQ`, which releases a lock only if the caller still holds it.
    case deleteIfEqual(key: [UInt8], expected: [UInt8])
    /// `resultBytesMax` is the longest result that the proposer's cluster settings allow. It is part of the command, so that every replica
    /// comes to the same outcome.
    case append(key: [UInt8], value: [UInt8], resultBytesMax: UInt32 = .max)
    case increment(key: [UInt8], by: Int64)
    /// Adds a decimal number, given as text (see `DecimalNumber`). `resultBytesMax` as for `append`.
    case incrementDecimal(key: [UInt8], by: [UInt8], resultBytesMax: UInt32 = .max)
    /// Sets all pairs if none of the keys exists.
    case setManyIfAbsent(pairs: [Pair])
    /// Writes over the value from `offset` on. Zeros fill a gap between the value's end and `offset`.
    case setRange(key: [UInt8], offset: UInt32, value: [UInt8])
    /// Carries out the operations in order. The value first grows to hold all fields that are written.
    case changeBits(key: [UInt8], operations: [BitFieldOperation])
    /// Sets `destination` to the combined values of `sources`, or deletes it if these are all empty.
    case combineBits(BitwiseOperation, destination: [UInt8], sources: [[UInt8]])
    case copy(key: [UInt8], destination: [UInt8], replaces: Bool)
    case rename(key: [UInt8], destination: [UInt8], replaces: Bool)
    /// `set` with a time to live.
    case setForTime(key: [UInt8], value: [UInt8], condition: Condition, returnsPrevious: Bool, TimeToLive)
    case expire(key: [UInt8], TimeToLive, condition: ExpiryCondition)
    case getAndExpire(key: [UInt8], TimeToLive)
    /// Removes the rows of those keys that have expired. The leader proposes it, and belongs to no session. Without keys it only says what
    /// time it is.
    case removeExpired(keys: [[UInt8]])
    /// Removes all keys of the shard.
    case deleteAll
    /// Removes all keys of one database. That costs as much as the shard has keys, unless the others have none.
    case deleteDatabase(Database)
    case transaction(Transaction)
    /// The leader writes its effects into the log instead. In the log it would have none.
    case procedure(Procedure)
    case changeLibraries(LibraryChange)
    case collection(CollectionCommand)
    case transfer(TransferCommand)
    /// Gives versions to keys that `WATCH` has found absent, and returns them. The leader proposes it.
    case watchAbsent(keys: [[UInt8]])
    /// Opens the session that the command itself names. `timeToLive` is in milliseconds of the log's stamps.
    case openSession(timeToLive: UInt64)
    /// Keeps the session alive.
    case keepSession
    /// A quorum's tables had this hash at this slot. A replica whose table had another hash has gone wrong, and rebuilds its table.
    case compareTables(slot: UInt64, hash: UInt64)
    /// The same for the hash of the table's rows alone, at any recent slot.
    case compareRows(slot: UInt64, hash: UInt64)

    package struct Pair: Hashable, Sendable {
        package let key: [UInt8]
        package let value: [UInt8]

        package init(key: [UInt8], value: [UInt8]) {
            self.key = key
            self.value = value
        }
    }

    package enum Condition: Hashable, Sendable {
        case always
        /// Redis `NX`.
        case ifAbsent
        /// Redis `XX`.
        case ifPresent
        /// Valkey `IFEQ`.
        case ifEqual([UInt8])
    }
}

/// The result of a command.
package enum Outcome: Hashable, Sendable {
    case done
    /// `SET`: whether the condition held, and the previous value if it was asked for. Also for other commands that do all or nothing.
    case set(isApplied: Bool, previous: [UInt8]?)
    case value([UInt8]?)
    case values([[UInt8]?])
    case integer(Int64)
    case integers([Int64?])
    /// `next` is 0 at the end.
    case page(next: UInt64, keys: [[UInt8]])
    case type(String?)
    /// The outcome of each command of a transaction. Nil if a watched key has changed.
    case transaction([Outcome]?)
    /// Answers in an answer.
    case items([Outcome])
    /// The command was applied, and changed nothing.
    case failed(CommandFailure)
}

/// The reason why an applied command changed nothing. It is the same on every replica.
package enum CommandFailure: UInt8, Hashable, Sendable {
    case notAnInteger = 1
    case overflow = 2
    case valueTooLarge = 3
    /// The session is unknown or has expired; this attempt was not applied.
    case noSession = 4
    /// The session has already forgotten the outcome of this sequence number; this attempt was not applied.
    case alreadyAnswered = 5
    /// The session holds as many unanswered outcomes as it may; this attempt was not applied.
    case sessionFull = 6
    /// The command sent before this one has not been applied, or a script's premises do not hold. This attempt was not applied.
    case outOfOrder = 7
    case notADecimal = 8
    case notFinite = 9
    case noSuchKey = 10
    /// The table for `LCS` would be too large.
    case comparisonTooLarge = 11
    /// A key has expired, and the log does not say so yet. This never leaves the leader.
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
    /// Another shard has the key, or gets it at the moment.
    case keysElsewhere = 31
    /// A newer attempt to move the keys has begun.
    case transferOutdated = 32
    /// Keys can't move to a shard that has keys of its own.
    case shardNotEmpty = 33
}
