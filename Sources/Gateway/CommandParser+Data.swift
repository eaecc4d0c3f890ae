import KeyValue
import Replica
import Routing
import Sharding

/// Commands on keys and values.
extension CommandParser {
    /// `SET key value [NX | XX | IFEQ comparison] [GET] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]`
    func set(_ arguments: Arguments) throws(RequestError) -> Action {
        var condition = Mutation.Condition.always
        var returnsPrevious = false
        var timeToLive: TimeToLive?
        var index = 3
        while index < arguments.count {
            if arguments.isWord(index, "GET") {
                returnsPrevious = true
            } else if let option = arguments.isWord(index, "KEEPTTL") ? .unchanged : try timeOption(arguments, &index, "set") {
                guard timeToLive == nil else { throw .syntax }
                timeToLive = option
            } else {
                let next: Mutation.Condition
                if arguments.isWord(index, "NX") {
                    next = .ifAbsent
                } else if arguments.isWord(index, "XX") {
                    next = .ifPresent
                } else if arguments.isWord(index, "IFEQ"), index + 1 < arguments.count {
                    index += 1
                    next = .ifEqual(try value(arguments, index))
                } else {
                    throw .syntax
                }
                // Repeating the same condition is no contradiction.
                guard condition == .always || condition == next else { throw .syntax }
                condition = next
            }
            index += 1
        }
        let form = returnsPrevious ? OutcomeForm.previous : .setResult
        guard let timeToLive else { return try set(arguments, condition, returnsPrevious: returnsPrevious, form) }
        let (key, value) = (try key(arguments, 1), try value(arguments, 2))
        return .mutation(
            .setForTime(key: key, value: value, condition: condition, returnsPrevious: returnsPrevious, timeToLive), form)
    }

    func set(
        _ arguments: Arguments, _ condition: Mutation.Condition, returnsPrevious: Bool, _ form: OutcomeForm
    ) throws(RequestError) -> Action {
        let key = try key(arguments, 1)
        let value = try value(arguments, 2)
        return .mutation(.set(key: key, value: value, condition: condition, returnsPrevious: returnsPrevious), form)
    }

    /// `MEMORY USAGE key [SAMPLES count]`
    func memoryUsage(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count == 3 || arguments.count == 5 && arguments.isWord(3, "SAMPLES") else { throw .syntax }
        if arguments.count == 5 { _ = try arguments.number(at: 4) }
        let key = try key(arguments, 2)
        return act(.size, key, .memory(keyByteCount: key.count))
    }

    /// `RESTORE key milliseconds payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`
    func restore(_ arguments: Arguments) throws(RequestError) -> Action {
        var (replaces, isInstant) = (false, false)
        var index = 4
        while index < arguments.count {
            if arguments.isWord(index, "REPLACE") {
                replaces = true
            } else if arguments.isWord(index, "ABSTTL") {
                isInstant = true
            } else if arguments.isWord(index, "IDLETIME") || arguments.isWord(index, "FREQ"), index + 1 < arguments.count {
                // Nothing is evicted here.
                index += 1
                guard try arguments.number(at: index) >= 0 else { throw .syntax }
            } else {
                throw .syntax
            }
            index += 1
        }
        let key = try key(arguments, 1)
        let timeToLive = try timeToLive(arguments, 2, isInstant ? .instantInMilliseconds : .milliseconds, "restore")
        if case .milliseconds(..<0) = timeToLive { throw Self.invalidTime }
        if case .until(..<0) = timeToLive { throw Self.invalidTime }
        let isUnlimited = timeToLive == .milliseconds(0) || timeToLive == .until(0)
        let contents = try DumpedValue.contents(
            arguments.copy(3), valueBytesMax: settings.valueBytesMax, commandBytesMax: limits.commandBytesMax)
        switch contents {
        case .string(let value):
            let condition: Mutation.Condition = replaces ? .always : .ifAbsent
            return .mutation(
                isUnlimited
                    ? .set(key: key, value: value, condition: condition, returnsPrevious: false)
                    : .setForTime(key: key, value: value, condition: condition, returnsPrevious: false, timeToLive), .restored)
        case .collection(let kind, let numbers, let items):
            let time = isUnlimited ? TimeToLive.unlimited : timeToLive
            return act(
                .restore, key, numbers: time.numbers + [replaces ? 1 : 0, Int64(kind.rawValue)] + numbers, items: items, .restored)
        }
    }

    private static let invalidTime = RequestError("ERR Invalid TTL value, must be >= 0")

    /// `FLUSHDB [ASYNC | SYNC]`
    func delete(_ mutation: Mutation, _ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count == 1 || arguments.count == 2 && (arguments.isWord(1, "ASYNC") || arguments.isWord(1, "SYNC")) else {
            throw .syntax
        }
        return .mutation(mutation, .ok)
    }

    func swapDatabases(_ arguments: Arguments) throws(RequestError) -> Action {
        guard let first = arguments.integer(1) else { throw RequestError("ERR invalid first DB index") }
        guard let second = arguments.integer(2) else { throw RequestError("ERR invalid second DB index") }
        guard let first = Database(first), let second = Database(second) else { throw .noDatabase }
        guard first == second else { throw RequestError("ERR databases can't be swapped here: SELECT the other one") }
        return .reply(.ok)
    }

    /// `MOVE key database`
    func move(_ arguments: Arguments) throws(RequestError) -> Action {
        guard let database = Database(try arguments.number(at: 2)) else { throw .noDatabase }
        guard database != arguments.database else { throw RequestError("ERR source and destination objects are the same") }
        let key = try key(arguments, 1)
        return .mutation(.rename(key: key, destination: database.stored(arguments.copy(1)), replaces: false), .moved)
    }

    func pairs(_ arguments: Arguments, _ command: String) throws(RequestError) -> [Mutation.Pair] {
        guard arguments.count % 2 == 1 else { throw .wrongArity(command) }
        var pairs: [Mutation.Pair] = []
        pairs.reserveCapacity(arguments.count / 2)
        for index in stride(from: 1, to: arguments.count, by: 2) {
            pairs.append(Mutation.Pair(key: try key(arguments, index), value: try value(arguments, index + 1)))
        }
        return pairs
    }

    func append(_ arguments: Arguments) throws(RequestError) -> Action {
        let bound = UInt32(clamping: settings.valueBytesMax)
        return .mutation(.append(key: try key(arguments, 1), value: try value(arguments, 2), resultBytesMax: bound), .integer)
    }

    func decrementBy(_ arguments: Arguments) throws(RequestError) -> Action {
        let amount = try arguments.number(at: 2)
        guard amount != .min else { throw RequestError("ERR decrement would overflow") }
        return .mutation(.increment(key: try key(arguments, 1), by: -amount), .integer)
    }

    /// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`
    func scan(_ arguments: Arguments) throws(RequestError) -> Action {
        let digits = UnsafeRawBufferPointer(rebasing: arguments[1].drop { $0 == UInt8(ascii: "0") })
        guard let cursor = digits.isEmpty ? 0 : UInt64(digits: digits) else { throw RequestError("ERR invalid cursor") }
        var pattern: [UInt8]?
        var count = 10
        var (kind, isEmpty) = (KeyKind?.none, false)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.isWord(index, "MATCH") {
                pattern = arguments.copy(index + 1)
            } else if arguments.isWord(index, "COUNT") {
                let wanted = try arguments.number(at: index + 1)
                guard wanted >= 1 else { throw .syntax }
                count = Int(min(wanted, Int64(StateMachine.scanCountMax)))
            } else if arguments.isWord(index, "TYPE") {
                kind = KeyKind(name: arguments.text(index + 1).lowercased())
                isEmpty = kind == nil
            } else {
                throw .syntax
            }
        }
        return .query(
            .scan(cursor: cursor, count: count, pattern: pattern, isLocal: false, kind: kind, in: arguments.database),
            .page(isEmpty: isEmpty))
    }
}
