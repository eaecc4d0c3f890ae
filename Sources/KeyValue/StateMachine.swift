/// Applies the log's commands to a shard's rows. Given the same slots and stamps, the result is the same on every replica.
///
/// Strings behave as in Redis. All errors come from `rows`, and leave the state unusable: the caller has to stop, and start again from what
/// is durable.
package struct StateMachine: Hashable, Sendable {
    /// The longest value that a command makes, in bytes: Redis's 512 MiB. A cluster's own limit is lower, and comes with the command.
    package static let valueBytesMax = 512 << 20

    package private(set) var sessions: Sessions
    package private(set) var libraries: FunctionLibraries
    package private(set) var transfers: KeyTransfers
    package internal(set) var absentKeys: AbsentKeys
    /// Every replica of a shard must have the same.
    let valueBytesMax: Int
    /// Changes only while a command is applied.
    private(set) var rules: EntryRules = .outsideOfLog

    package init(
        sessions: Sessions = Sessions(), libraries: FunctionLibraries = FunctionLibraries(), transfers: KeyTransfers = KeyTransfers(),
        absentKeys: AbsentKeys = AbsentKeys(), valueBytesMax: Int = StateMachine.valueBytesMax
    ) {
        self.absentKeys = absentKeys
        self.sessions = sessions
        self.libraries = libraries
        self.transfers = transfers
        self.valueBytesMax = valueBytesMax
    }

    /// `stamp` is the log entry's, in milliseconds. A command that has been applied before changes nothing, and has the same outcome.
    package mutating func apply(
        _ command: SessionCommand, slot: UInt64, stamp: UInt64, to rows: inout some Rows
    ) throws -> Outcome {
        rows.advance(to: command.time)
        if case .removeExpired(let keys) = command.mutation {
            return keys.isEmpty ? .done : .integer(try removeExpired(keys, slot: slot, from: &rows))
        }
        // The leader proposes it, without a session.
        if case .transfer(.claim(let keys, let isAwaited)) = command.mutation {
            return try Self.perform(.claim(keys, isAwaited: isAwaited), slot: slot, &transfers, on: &rows)
        }
        switch sessions.admit(command, stamp: stamp) {
        case .settled(let outcome): return outcome
        case .fresh(let place):
            rules = EntryRules(command)
            defer { rules = .outsideOfLog }
            let largestID = rows.largestID
            let outcome: Outcome =
                switch command.mutation {
                case .transfer(.libraries(let attempt, let change)) where transfers.isCopying(attempt): libraries.apply(change)
                case .transfer(let command): try Self.perform(command, slot: slot, &transfers, on: &rows)
                case .changeLibraries(let change): libraries.apply(change)
                case let mutation where !transfers.servesAll && !transfers.serves(.mutation(mutation)): .failed(.keysElsewhere)
                case .transaction(let transaction): try perform(transaction, slot: slot, on: &rows)
                case .collection(let command): try performWithinLimit(command, slot: slot, on: &rows)
                case .watchAbsent(let keys): try watchAbsent(keys, slot: slot, in: rows)
                default: try perform(command.mutation, slot: slot, on: &rows)
                }
            if case .transfer(let command) = command.mutation { receiveAbsentKeys(with: command, outcome) }
            if rows.largestID != largestID { try absentKeys.forgetWritten(by: command.mutation, in: rows) }
            sessions.keep(outcome, of: command, place: place)
            return outcome
        }
    }

    /// The sessions that changed since the last call. They have to be written in the same transaction as the rows.
    package mutating func takeSessionChanges() -> SessionChanges { sessions.takeChanges() }

    mutating func forgetSessions() { sessions = Sessions() }

    /// Only for a command that may be part of a transaction.
    package func perform(_ mutation: Mutation, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        do { return try performKnown(mutation, slot: slot, on: &rows) } catch is WrongKind { return .failed(.wrongKind) }
    }

    /// Throws `WrongKind` before it has changed anything.
    private func performKnown(_ mutation: Mutation, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        switch mutation {
        case .collection(let command): return try perform(command, slot: slot, on: &rows)
        case .set(let key, let value, let condition, let returnsPrevious):
            return try set(key, value, condition, returnsPrevious: returnsPrevious, .unlimited, slot: slot, on: &rows)
        case .setForTime(let key, let value, let condition, let returnsPrevious, let timeToLive):
            return try set(key, value, condition, returnsPrevious: returnsPrevious, timeToLive, slot: slot, on: &rows)
        case .expire(let key, let timeToLive, let condition):
            guard let state = try rows.state(of: key) else { return .integer(0) }
            return .integer(try expire(key, state, timeToLive, condition, slot: slot, on: &rows) ? 1 : 0)
        case .getAndExpire(let key, let timeToLive):
            guard let state = try rows.state(of: key), let value = try rows.value(of: key) else { return .value(nil) }
            _ = try expire(key, state, timeToLive, .always, slot: slot, on: &rows)
            return .value(value)
        case .setMany(let pairs):
            for pair in pairs { try rows.put(pair.key, pair.value, slot: slot) }
            return .done
        case .delete(let keys):
            var count: Int64 = 0
            for key in keys where try rows.remove(key) { count += 1 }
            return .integer(count)
        case .getAndDelete(let key):
            let value = try rows.value(of: key)
            if value != nil { _ = try rows.remove(key) }
            return .value(value)
        case .deleteIfEqual(let key, let expected):
            guard try rows.value(of: key) == expected else { return .integer(0) }
            return .integer(try rows.remove(key) ? 1 : 0)
        case .append(let key, let suffix, let resultBytesMax):
            var value = try rows.value(of: key) ?? []
            guard value.count + suffix.count <= min(valueBytesMax, Int(resultBytesMax)) else { return .failed(.valueTooLarge) }
            value.append(contentsOf: suffix)
            try rows.put(key, value, expiry: .unchanged, slot: slot)
            return .integer(Int64(value.count))
        case .increment(let key, let amount):
            return try increment(key, by: amount, slot: slot, on: &rows)
        case .incrementDecimal(let key, let amount, let resultBytesMax):
            return try increment(key, by: amount, resultBytesMax: resultBytesMax, slot: slot, on: &rows)
        case .setManyIfAbsent(let pairs):
            for pair in pairs where try rows.state(of: pair.key) != nil { return .set(isApplied: false, previous: nil) }
            for pair in pairs { try rows.put(pair.key, pair.value, slot: slot) }
            return .set(isApplied: true, previous: nil)
        case .setRange(let key, let offset, let value):
            return try setRange(key, offset: Int(offset), value, slot: slot, on: &rows)
        case .changeBits(let key, let operations):
            return try changeBits(key, operations, slot: slot, on: &rows)
        case .combineBits(let operation, let destination, let sources):
            return try combineBits(operation, destination: destination, sources: sources, slot: slot, on: &rows)
        case .copy(let key, let destination, let replaces):
            return try copy(key, to: destination, replaces: replaces, slot: slot, on: &rows)
        case .rename(let key, let destination, let replaces):
            return try rename(key, to: destination, replaces: replaces, slot: slot, on: &rows)
        case .compareTables, .compareRows:
            // The owner of the table compares the hashes. The rows stay as they are.
            return .done
        case .deleteAll:
            rows.removeAll()
            return .done
        case .deleteDatabase(let database):
            try rows.removeAll(in: database)
            return .done
        case .procedure, .watchAbsent: return .transaction(nil)
        case .openSession, .keepSession, .removeExpired, .transaction, .changeLibraries, .transfer:
            preconditionFailure("this command is no part of a transaction, and has been settled before")
        }
    }

    /// Reads the row only if the condition or the client needs it.
    private func set(
        _ key: [UInt8], _ value: [UInt8], _ condition: Mutation.Condition, returnsPrevious: Bool, _ timeToLive: TimeToLive, slot: UInt64,
        on rows: inout some Rows
    ) throws -> Outcome {
        var previous: [UInt8]?
        let isApplied: Bool
        switch condition {
        case .always:
            if returnsPrevious { previous = try rows.value(of: key) }
            isApplied = true
        case .ifAbsent, .ifPresent:
            let exists: Bool
            if returnsPrevious {
                previous = try rows.value(of: key)
                exists = previous != nil
            } else {
                exists = try rows.state(of: key) != nil
            }
            isApplied = exists == (condition == .ifPresent)
        case .ifEqual(let expected):
            previous = try rows.value(of: key)
            isApplied = previous == expected
        }
        if isApplied { try write(key, value, timeToLive, slot: slot, on: &rows) }
        return .set(isApplied: isApplied, previous: returnsPrevious ? previous : nil)
    }

    /// A key that does not exist counts as 0.
    private func increment(_ key: [UInt8], by amount: Int64, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        var number: Int64 = 0
        if let value = try rows.value(of: key) {
            guard let parsed = value.withUnsafeBytes({ Int64(digits: $0) }) else { return .failed(.notAnInteger) }
            number = parsed
        }
        let (sum, overflows) = number.addingReportingOverflow(amount)
        guard !overflows else { return .failed(.overflow) }
        try rows.put(key, [UInt8](String(sum).utf8), expiry: .unchanged, slot: slot)
        return .integer(sum)
    }
}
