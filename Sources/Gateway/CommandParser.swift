import KeyValue
import Replica
import Routing
import Sharding

/// Turns requests that concern keys into actions. It knows no client and changes nothing, so any thread may use it.
final class CommandParser: Sendable {
    let settings: ClusterSettings
    let limits: GatewayLimits
    let wallClockMicroseconds: @Sendable () -> UInt64
    let random: @Sendable () -> UInt64

    init(
        settings: ClusterSettings, limits: GatewayLimits, wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        random: @escaping @Sendable () -> UInt64
    ) {
        self.random = random
        self.settings = settings
        self.limits = limits
        self.wallClockMicroseconds = wallClockMicroseconds
    }

    /// Nil for a command that does not concern keys.
    func parse(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> Action? {
        try action(command, arguments).map { (action) throws(RequestError) in try bounded(action) }
    }

    private func action(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> Action? {
        switch command.verb {
        case .get: query(.get(key: try key(arguments, 1)), .value)
        case .set: try set(arguments)
        case .setIfAbsent: try set(arguments, .ifAbsent, returnsPrevious: false, .setFlag)
        case .getSet: try set(arguments, .always, returnsPrevious: true, .previous)
        case .getDelete: .mutation(.getAndDelete(key: try key(arguments, 1)), .value)
        case .multiGet: query(.getMany(keys: try keys(arguments)), .values)
        case .multiSet: .mutation(.setMany(pairs: try pairs(arguments, "mset")), .ok)
        case .multiSetIfAbsent: .mutation(.setManyIfAbsent(pairs: try pairs(arguments, "msetnx")), .setFlag)
        case .length: query(.length(key: try key(arguments, 1)), .integer)
        case .append: try append(arguments)
        case .getRange: try getRange(arguments)
        case .setRange: try setRange(arguments)
        case .commonSubsequence: try commonSubsequence(arguments)
        case .incrementDecimal: try incrementDecimal(arguments)
        case .increment: .mutation(.increment(key: try key(arguments, 1), by: 1), .integer)
        case .decrement: .mutation(.increment(key: try key(arguments, 1), by: -1), .integer)
        case .incrementBy: .mutation(.increment(key: try key(arguments, 1), by: try arguments.number(at: 2)), .integer)
        case .decrementBy: try decrementBy(arguments)
        case .delete: .mutation(.delete(keys: try keys(arguments)), .integer)
        case .deleteIfEqual: .mutation(.deleteIfEqual(key: try key(arguments, 1), expected: arguments.copy(2)), .integer)
        case .copy: try copy(arguments)
        case .rename: try rename(arguments, replaces: true, .setResult)
        case .renameIfAbsent: try rename(arguments, replaces: false, .setFlag)
        case .setBit: try setBit(arguments)
        case .getBit: try getBit(arguments)
        case .countBits: try countBits(arguments)
        case .findBit: try findBit(arguments)
        case .bitField: try bitField(arguments, isReadOnly: false)
        case .readBitField: try bitField(arguments, isReadOnly: true)
        case .combineBits: try combineBits(arguments)
        case .objectEncoding: try objectEncoding(arguments)
        case .objectReferences: query(.exists(keys: [try key(arguments, 2)]), .referenceCount)
        case .setForSeconds: try setForTime(arguments, .seconds, "setex")
        case .setForMilliseconds: try setForTime(arguments, .milliseconds, "psetex")
        case .getAndExpire: try getAndExpire(arguments)
        case .expire: try expire(arguments, .seconds, "expire")
        case .expireInMilliseconds: try expire(arguments, .milliseconds, "pexpire")
        case .expireAt: try expire(arguments, .instantInSeconds, "expireat")
        case .expireAtMilliseconds: try expire(arguments, .instantInMilliseconds, "pexpireat")
        case .persist: try persist(arguments)
        case .timeToLive: try timeToLive(arguments, isInstant: false, .seconds)
        case .timeToLiveInMilliseconds: try timeToLive(arguments, isInstant: false, .integer)
        case .expiryTime: try timeToLive(arguments, isInstant: true, .seconds)
        case .expiryTimeInMilliseconds: try timeToLive(arguments, isInstant: true, .integer)
        case .deleteAll: try delete(.deleteAll, arguments)
        case .deleteDatabase: try delete(.deleteDatabase(arguments.database), arguments)
        case .move: try move(arguments)
        case .swapDatabases: try swapDatabases(arguments)
        case .collection(let verb): try collection(verb, arguments)
        case .stream(let verb): try stream(verb, arguments)
        case .geo(let verb): try geo(verb, arguments)
        case .exists: query(.exists(keys: try keys(arguments)), .integer)
        case .dump: act(.contents, try key(arguments, 1), .dump)
        case .restore: try restore(arguments)
        case .type: query(.type(key: try key(arguments, 1)), .type)
        case .scan: try scan(arguments)
        case .keys: .keys(pattern: arguments.copy(1), arguments.database)
        case .randomKey: .query(.randomKey(isLocal: false, in: arguments.database), .value)
        case .databaseSize: .query(.count(isLocal: false, in: arguments.database), .integer)
        case .memoryUsage: try memoryUsage(arguments)
        default: nil
        }
    }

    /// Refuses what is too large for a message: it could not be sent to a leader, nor replicated by one.
    private func bounded(_ action: Action) throws(RequestError) -> Action {
        let (byteCount, noun): (Int, String)
        switch action {
        case .mutation(let mutation, _): (byteCount, noun) = (mutation.byteCount, "write")
        case .query(.command(.query(let query)), _): (byteCount, noun) = (query.byteCount, "read")
        case .blocked(let request): (byteCount, noun) = (request.command.byteCount, "write")
        case .query(.scan(_, _, let pattern?, _, _, _), _), .keys(let pattern, _): (byteCount, noun) = (pattern.count, "read")
        default: return action
        }
        let bound = limits.commandBytesMax
        guard byteCount <= bound else { throw RequestError("ERR a \(noun) of \(byteCount) bytes is over the limit of \(bound): split it") }
        return action
    }

    // MARK: - Arguments

    /// A key as it is stored.
    func key(_ arguments: Arguments, _ index: Int) throws(RequestError) -> [UInt8] {
        arguments.database.stored(try name(arguments, index))
    }

    /// A key or a channel as the client names it.
    func name(_ arguments: Arguments, _ index: Int) throws(RequestError) -> [UInt8] {
        let bytes = arguments[index]
        let bound = settings.keyBytesMax
        guard bytes.count <= bound else {
            throw RequestError("ERR key of \(bytes.count) bytes is over the limit of \(bound) (key-bytes)")
        }
        return [UInt8](bytes)
    }

    func value(_ arguments: Arguments, _ index: Int) throws(RequestError) -> [UInt8] {
        let bytes = arguments[index]
        let bound = settings.valueBytesMax
        guard bytes.count <= bound else {
            throw RequestError("ERR value of \(bytes.count) bytes is over the limit of \(bound) (value-bytes)")
        }
        return [UInt8](bytes)
    }

    /// All arguments after the command's name.
    func keys(_ arguments: Arguments) throws(RequestError) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        keys.reserveCapacity(arguments.count - 1)
        for index in 1..<arguments.count { keys.append(try key(arguments, index)) }
        return keys
    }

    func query(_ query: Query, _ form: OutcomeForm) -> Action {
        .query(.command(.query(query)), form)
    }
}
