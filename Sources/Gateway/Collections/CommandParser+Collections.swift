import KeyValue
import Replica
import Sharding

/// Commands on hashes, sets, sorted sets, lists and streams.
extension CommandParser {
    func collection(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        switch verb {
        case .hset, .hsetnx, .hmset: try setFields(verb, arguments)
        case .hget: try onMembers(.hashGet, arguments, .firstValue)
        case .hmget: try onMembers(.hashGet, arguments, .values)
        case .hgetall: act(.hashAll, try key(arguments, 1), numbers: [1, 1], .map)
        case .hkeys: act(.hashAll, try key(arguments, 1), numbers: [1, 0], .values)
        case .hvals: act(.hashAll, try key(arguments, 1), numbers: [0, 1], .values)
        case .hlen: try count(.hash, arguments)
        case .hexists: try onMembers(.hashHas, arguments, .integer)
        case .hstrlen: try onMembers(.hashValueLength, arguments, .integer)
        case .hdel: try onMembers(.hashRemove, arguments, .integer)
        case .hgetdel: try onFields(.hashTake, arguments, from: 2, .values)
        case .hexpire, .hpexpire, .hexpireat, .hpexpireat, .httl, .hpttl, .hexpiretime, .hpexpiretime, .hpersist, .hgetex, .hsetex:
            try fieldExpiry(verb, arguments)
        case .hincrby: try incrementField(arguments)
        case .hincrbyfloat: try incrementFieldDecimally(arguments)
        case .hrandfield: try random(.hash, arguments, "WITHVALUES")
        case .hscan: try scan(.hash, arguments)
        case .sadd: try onMembers(.setAdd, arguments, .integer)
        case .srem: try onMembers(.setRemove, arguments, .integer)
        case .sismember: try onMembers(.setHas, arguments, .firstInteger)
        case .smismember: try onMembers(.setHas, arguments, .integers)
        case .scard: try count(.set, arguments)
        case .smembers: act(.setAll, try key(arguments, 1), .set)
        case .spop: try popMembers(arguments)
        case .srandmember: try random(.set, arguments, nil)
        case .smove: act(.setMove, try keys(arguments, 1...2), items: [try value(arguments, 3)], .integer)
        case .sscan: try scan(.set, arguments)
        case .sunion: act(.setCombine, try keys(arguments), numbers: [SetOperation.union.rawValue], .set)
        case .sinter: act(.setCombine, try keys(arguments), numbers: [SetOperation.intersection.rawValue], .set)
        case .sdiff: act(.setCombine, try keys(arguments), numbers: [SetOperation.difference.rawValue], .set)
        case .sunionstore: act(.setCombineInto, try keys(arguments), numbers: [SetOperation.union.rawValue], .integer)
        case .sinterstore: act(.setCombineInto, try keys(arguments), numbers: [SetOperation.intersection.rawValue], .integer)
        case .sdiffstore: act(.setCombineInto, try keys(arguments), numbers: [SetOperation.difference.rawValue], .integer)
        case .sintercard, .zintercard: try countCommon(verb, arguments)
        case .sort, .sortReadOnly: try sort(verb, arguments)
        case .lpush, .rpush, .lpushx, .rpushx, .lpop, .rpop, .llen, .lrange, .lindex, .lset, .linsert, .lrem, .ltrim, .lpos, .lmove,
            .rpoplpush,
            .lmpop, .blpop, .brpop, .blmove, .brpoplpush, .blmpop:
            try list(verb, arguments)
        case .xadd, .xlen, .xdel, .xtrim, .xrange, .xrevrange, .xread, .xsetid, .xreadgroup, .xack, .xpending, .xclaim, .xautoclaim:
            try stream(verb, arguments)
        default: try sortedSet(verb, arguments)
        }
    }

    // MARK: - What commands have in common

    func act(
        _ operation: CollectionCommand.Operation, _ keys: [[UInt8]], numbers: [Int64] = [], items: [[UInt8]] = [], _ form: OutcomeForm
    ) -> Action {
        let command = CollectionCommand(operation, keys, numbers: numbers, items: items)
        return operation.isQuery ? query(.collection(command), form) : .mutation(.collection(command), form)
    }

    func act(
        _ operation: CollectionCommand.Operation, _ key: [UInt8], numbers: [Int64] = [], items: [[UInt8]] = [], _ form: OutcomeForm
    ) -> Action { act(operation, [key], numbers: numbers, items: items, form) }

    /// `command key member …`
    func onMembers(
        _ operation: CollectionCommand.Operation, _ arguments: Arguments, _ form: OutcomeForm
    ) throws(RequestError) -> Action {
        act(operation, try key(arguments, 1), items: try values(arguments, from: 2), form)
    }

    func values(_ arguments: Arguments, from first: Int, to end: Int? = nil) throws(RequestError) -> [[UInt8]] {
        var values: [[UInt8]] = []
        for index in first..<max(first, end ?? arguments.count) { values.append(try value(arguments, index)) }
        return values
    }

    func keys(_ arguments: Arguments, _ places: ClosedRange<Int>) throws(RequestError) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        for index in places { keys.append(try key(arguments, index)) }
        return keys
    }

    func count(_ kind: Collection.Kind, _ arguments: Arguments) throws(RequestError) -> Action {
        act(.count, try key(arguments, 1), numbers: [Int64(kind.rawValue)], .integer)
    }

    /// `count key …`: the keys, and the place behind them.
    func countedKeys(_ arguments: Arguments, at place: Int) throws(RequestError) -> (keys: [[UInt8]], next: Int) {
        guard let count = arguments.integer(place), count > 0 else { throw RequestError("ERR numkeys should be greater than 0") }
        guard count < arguments.count - place else { throw RequestError("ERR Number of keys can't be greater than number of args") }
        let last = place + Int(count)
        return (try keys(arguments, place + 1...last), last + 1)
    }

    private var seed: Int64 { Int64(bitPattern: random()) }

    /// `command key [count [word]]`. A negative count allows the same member several times.
    func random(_ kind: Collection.Kind, _ arguments: Arguments, _ word: StaticString?) throws(RequestError) -> Action {
        let key = try key(arguments, 1)
        guard arguments.count > 2 else {
            return act(.random, key, numbers: [Int64(kind.rawValue), seed, 1, 0, 1], .value)
        }
        let count = try arguments.number(at: 2)
        guard count >= -Int64.max / 2, count <= Int64.max / 2 else { throw RequestError("ERR value is out of range") }
        let withValues = arguments.count > 3
        if withValues { guard let word, arguments.count == 4, arguments.isWord(3, word) else { throw .syntax } }
        let form: OutcomeForm = withValues ? (kind == .sortedSet ? .scored : .pairs) : .values
        return act(.random, key, numbers: [Int64(kind.rawValue), seed, count, withValues ? 1 : 0, 0], form)
    }

    /// `command key cursor [MATCH pattern] [COUNT count] [NOVALUES | NOSCORES]`
    private func scan(_ kind: Collection.Kind, _ arguments: Arguments) throws(RequestError) -> Action {
        let digits = UnsafeRawBufferPointer(rebasing: arguments[2].drop { $0 == UInt8(ascii: "0") })
        guard let cursor = digits.isEmpty ? 0 : UInt64(digits: digits) else { throw RequestError("ERR invalid cursor") }
        var (pattern, count, withoutValues) = ([[UInt8]](), Int64(10), false)
        var index = 3
        while index < arguments.count {
            if kind == .hash && arguments.isWord(index, "NOVALUES") || kind == .sortedSet && arguments.isWord(index, "NOSCORES") {
                withoutValues = true
                index += 1
                continue
            }
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.isWord(index, "MATCH") {
                pattern = [arguments.copy(index + 1)]
            } else if arguments.isWord(index, "COUNT") {
                count = try arguments.number(at: index + 1)
                guard count >= 1 else { throw .syntax }
            } else {
                throw .syntax
            }
            index += 2
        }
        let numbers = [Int64(kind.rawValue), Int64(bitPattern: cursor), count, withoutValues ? 1 : 0]
        return act(.scan, try key(arguments, 1), numbers: numbers, items: pattern, .page(isEmpty: false))
    }

    func scanScores(_ arguments: Arguments) throws(RequestError) -> Action { try scan(.sortedSet, arguments) }

    /// `command count key … [LIMIT limit]`
    private func countCommon(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        if verb == .zintercard, arguments.integer(1) == 0 { throw .withoutKeys(verb) }
        let (keys, next) = try countedKeys(arguments, at: 1)
        var limit: Int64 = 0
        if next < arguments.count {
            guard next + 2 == arguments.count, arguments.isWord(next, "LIMIT") else { throw .syntax }
            guard let wanted = arguments.integer(next + 1), wanted >= 0 else { throw RequestError("ERR LIMIT can't be negative") }
            limit = wanted
        }
        let operation = SetOperation.intersection.rawValue
        return verb == .sintercard
            ? act(.setCombine, keys, numbers: [operation, 1, limit], .integer)
            : act(.sortedCombine, keys, numbers: [operation, 0, 1, limit], .integer)
    }

    // MARK: - Hashes and sets

    private func setFields(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count.isMultiple(of: 2) else { throw .wrongArity(verb.rawValue) }
        let fields = try values(arguments, from: 2)
        return act(
            .hashSet, try key(arguments, 1), numbers: [verb == .hsetnx ? 1 : 0], items: fields, verb == .hmset ? .ok : .integer)
    }

    private func incrementField(_ arguments: Arguments) throws(RequestError) -> Action {
        act(.hashIncrement, try key(arguments, 1), numbers: [try arguments.number(at: 3)], items: [try value(arguments, 2)], .integer)
    }

    private func incrementFieldDecimally(_ arguments: Arguments) throws(RequestError) -> Action {
        guard let amount = DecimalNumber(text: arguments.copy(3)) else { throw RequestError(CommandFailure.notADecimal.errorText) }
        guard !amount.isInfinite else { throw RequestError("ERR value is NaN or Infinity") }
        return act(
            .hashIncrementDecimal, try key(arguments, 1), numbers: [Int64(settings.valueBytesMax)], items: try values(arguments, from: 2),
            .value)
    }

    /// `SPOP key [count]`
    private func popMembers(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .syntax }
        let key = try key(arguments, 1)
        guard arguments.count == 3 else { return act(.setPop, key, numbers: [seed, 1, 1], .value) }
        guard let count = arguments.integer(2), count >= 0 else { throw RequestError("ERR value is out of range, must be positive") }
        return act(.setPop, key, numbers: [seed, count, 0], .set)
    }

    // MARK: - Sorting

    /// `SORT key [BY pattern] [LIMIT offset count] [GET pattern …] [ASC | DESC] [ALPHA] [STORE destination]`
    private func sort(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        var (isDescending, isByText, offset, count) = (false, false, Int64(0), Int64(-1))
        var (weights, patterns, destination) = ([UInt8](), [[UInt8]](), [UInt8]?.none)
        var index = 2
        while index < arguments.count {
            let following = arguments.count - index - 1
            if arguments.isWord(index, "ASC") {
                isDescending = false
            } else if arguments.isWord(index, "DESC") {
                isDescending = true
            } else if arguments.isWord(index, "ALPHA") {
                isByText = true
            } else if arguments.isWord(index, "LIMIT"), following >= 2 {
                (offset, count) = (try arguments.number(at: index + 1), try arguments.number(at: index + 2))
                index += 2
            } else if arguments.isWord(index, "BY"), following >= 1 {
                weights = arguments.copy(index + 1)
                index += 1
            } else if arguments.isWord(index, "GET"), following >= 1 {
                patterns.append(arguments.copy(index + 1))
                index += 1
            } else if verb == .sort, arguments.isWord(index, "STORE"), following >= 1 {
                destination = try key(arguments, index + 1)
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
        // A pattern without a star gives all elements the same weight, so they stay as they are.
        let isUnsorted = !weights.isEmpty && !weights.contains(UInt8(ascii: "*"))
        let numbers: [Int64] = [isDescending ? 1 : 0, isByText ? 1 : 0, offset, count, isUnsorted ? 1 : 0]
        let key = try key(arguments, 1)
        guard let destination else { return act(.sort, key, numbers: numbers, items: [weights] + patterns, .values) }
        return act(.sortInto, [destination, key], numbers: numbers + [1], items: [weights] + patterns, .integer)
    }
}
