package import DecreeRESP
package import DecreeRows

/// Parses requests for data commands. Connections, transactions and scripts all use it. It is immutable, so any thread may use it.
package final class CommandParser: Sendable {
    /// A parser without limits. It accepts every request that any node's parser accepts, and finds the same keys in it.
    package static let unlimited = CommandParser(
        keyBytesMax: .max, valueBytesMax: Int(Int32.max), commandBytesMax: .max, wallClockMicroseconds: { 0 }, random: { 0 })

    package let keyBytesMax: Int
    package let valueBytesMax: Int
    /// The largest command that can be sent to a leader and replicated by it.
    package let commandBytesMax: Int
    /// The size limit for `RESTORE`, which must accept anything that `DUMP` returns.
    let restoredBytesMax: Int
    let geoCandidatesMax: Int
    package let wallClockMicroseconds: @Sendable () -> UInt64
    package let random: @Sendable () -> UInt64

    package init(
        keyBytesMax: Int, valueBytesMax: Int, commandBytesMax: Int, restoredBytesMax: Int = 0, geoCandidatesMax: Int = .max,
        wallClockMicroseconds: @escaping @Sendable () -> UInt64, random: @escaping @Sendable () -> UInt64
    ) {
        self.keyBytesMax = keyBytesMax
        self.valueBytesMax = valueBytesMax
        self.commandBytesMax = commandBytesMax
        self.restoredBytesMax = max(restoredBytesMax, commandBytesMax)
        self.geoCandidatesMax = geoCandidatesMax
        self.wallClockMicroseconds = wallClockMicroseconds
        self.random = random
    }

    /// Parses a request. The caller must have checked the arity.
    package func parse(
        _ command: DataCommand, _ arguments: Arguments, in database: Database, encodings: EncodingThresholds = .standard
    ) throws(RequestError) -> ParsedCommand {
        let request = CommandRequest(
            command: command, arguments: arguments, parser: self, encodings: encodings, database: database)
        let parsed: ParsedCommand
        do { parsed = try command.parse(request) } catch { throw RequestError(thrown: error) }
        try checkSize(of: parsed)
        return parsed
    }

    /// Returns a key or channel name as the client sent it. Throws if it is longer than `key-bytes`.
    package func name(_ arguments: Arguments, _ index: Int) throws(RequestError) -> Bytes {
        let count = arguments[index].count
        guard count <= keyBytesMax else {
            throw RequestError(limit: "ERR key of \(count) bytes is over the limit of \(keyBytesMax) (key-bytes)")
        }
        return arguments.copy(index)
    }

    package func value(_ arguments: Arguments, _ index: Int) throws(RequestError) -> Bytes {
        try checkValue(byteCount: arguments[index].count)
        return arguments.copy(index)
    }

    func checkValue(byteCount: Int) throws(RequestError) {
        guard byteCount > valueBytesMax else { return }
        throw RequestError(limit: "ERR value of \(byteCount) bytes is over the limit of \(valueBytesMax) (value-bytes)")
    }

    private func checkSize(of parsed: ParsedCommand) throws(RequestError) {
        let (byteCount, noun): (Int, String)
        switch parsed {
        case .write(let write, _):
            byteCount = write.byteCount
            noun = "write"
        case .read(let read, _):
            byteCount = read.byteCount
            noun = "read"
        case .blocking(let command, _): return try checkSize(of: command)
        case .keyspace(.scan(_, _, let pattern?, _), _, _), .keyspace(.keys(let pattern), _, _):
            byteCount = pattern.count
            noun = "read"
        case .get, .keyspace, .reply: return
        }
        // Don't limit a command that can run as a procedure: that logs only its effects, which may be much smaller than the command.
        guard byteCount > commandBytesMax, !parsed.hasProcedureFallback else { return }
        let bytesMax = parsed.operation is Restore ? restoredBytesMax : commandBytesMax
        guard byteCount > bytesMax else { return }
        throw RequestError(limit: "ERR a \(noun) of \(byteCount) bytes is over the limit of \(bytesMax): split it")
    }
}

extension RequestError {
    package static let noDatabase = RequestError(
        limit: "ERR DB index is out of range: there are databases 0 to \(Database.count - 1)")

    init(_ failure: CommandFailure) {
        if failure == .valueTooLarge { self.init(limit: failure.errorText) } else { self.init(failure.errorText) }
    }
}

/// One request's arguments, with the helpers that a command's parser needs. Index 0 is the command's name.
struct CommandRequest {
    let command: DataCommand
    let arguments: Arguments
    let parser: CommandParser
    let encodings: EncodingThresholds
    /// The database to which the keys returned by `key` belong.
    var database: Database

    var name: String { command.description.name }
    var count: Int { arguments.count }

    func key(_ index: Int) throws(RequestError) -> Key { database.stored(try parser.name(arguments, index)) }
    func keys(_ indexes: Range<Int>) throws(RequestError) -> [Key] { try indexes.map(key) }
    func keys(from first: Int) throws(RequestError) -> [Key] { try keys(first..<max(first, count)) }

    /// Returns a value, element or field. Throws if it is longer than `value-bytes`.
    func value(_ index: Int) throws(RequestError) -> Bytes { try parser.value(arguments, index) }
    func values(from first: Int) throws(RequestError) -> [Bytes] { try (first..<max(first, count)).map(value) }

    /// Returns an argument without checking its length.
    func bytes(_ index: Int) -> Bytes { arguments.copy(index) }
    func integer(_ index: Int) throws(RequestError) -> Int64 { try arguments.number(at: index) }
    func isWord(_ index: Int, _ word: StaticString) -> Bool { arguments.isWord(index, word) }

    /// Parses an integer that is at least `minimum`. Throws `error` for anything else.
    func integer(_ index: Int, from minimum: Int64, else error: String) throws(RequestError) -> Int64 {
        guard let number = arguments.integer(index), number >= minimum else { throw RequestError(error) }
        return number
    }

    /// Parses `numkeys key …`. Returns the keys, and the index of the next argument.
    func countedKeys(at index: Int) throws(RequestError) -> (keys: [Key], next: Int) {
        let keyCount = try integer(index, from: 1, else: "ERR numkeys should be greater than 0")
        guard keyCount < count - index else { throw RequestError("ERR Number of keys can't be greater than number of args") }
        let next = index + 1 + Int(keyCount)
        return (try keys(index + 1..<next), next)
    }

    /// Parses the count in `key [count]` of a single-key pop.
    func optionalPopCount() throws(RequestError) -> Int64? {
        count == 3 ? try integer(2, from: 0, else: "ERR value is out of range, must be positive") : nil
    }

    /// Parses the `[COUNT count]` that ends a multi-key pop.
    func popCount(at index: Int) throws(RequestError) -> Int64 {
        guard index < count else { return 1 }
        guard index + 2 == count, isWord(index, "COUNT") else { throw .syntax }
        return try integer(index + 1, from: 1, else: "ERR count should be greater than 0")
    }

    /// Parses a scan cursor. Redis allows leading zeros here.
    func cursor(_ index: Int) throws(RequestError) -> UInt64 {
        let digits = UnsafeRawBufferPointer(rebasing: arguments[index].drop { $0 == UInt8(ascii: "0") })
        guard let cursor = digits.isEmpty ? 0 : UInt64(digits: digits) else { throw RequestError("ERR invalid cursor") }
        return cursor
    }

    /// Parses a timeout in seconds, which may be fractional, and returns it in milliseconds.
    func timeout(_ index: Int) throws(RequestError) -> Int64 {
        guard let seconds = Double(arguments.text(index)), seconds.isFinite else {
            throw RequestError("ERR timeout is not a float or out of range")
        }
        guard seconds >= 0 else { throw RequestError("ERR timeout is negative") }
        guard seconds < 1e15 else { throw RequestError("ERR timeout is out of range") }
        return Int64((seconds * 1000).rounded(.up))
    }

    /// Parses a TTL. Like Redis, it throws if the expiry time in milliseconds since 1970 overflows 64 bits.
    func timeToLive(_ index: Int, _ unit: TimeUnit) throws(RequestError) -> TimeToLive {
        let (number, overflows) = try integer(index).multipliedReportingOverflow(by: unit.isInSeconds ? 1000 : 1)
        guard !overflows else { throw invalidTTLError }
        if unit.isAbsoluteTime { return .until(number) }
        guard !number.addingReportingOverflow(Int64(parser.wallClockMicroseconds() / 1000)).overflow else { throw invalidTTLError }
        return .milliseconds(number)
    }

    func positiveTimeToLive(_ index: Int, _ unit: TimeUnit) throws(RequestError) -> TimeToLive {
        let timeToLive = try timeToLive(index, unit)
        guard try integer(index) > 0 else { throw invalidTTLError }
        return timeToLive
    }

    var invalidTTLError: RequestError { RequestError("ERR invalid expire time in '\(name)' command") }

    func word(_ index: Int) -> OptionWord { OptionWord(arguments: arguments, index: index) }
    func options(from index: Int) -> CommandOptions { CommandOptions(request: self, index: index) }
}

/// The unit of a time argument: seconds or milliseconds, either relative to now or since 1970.
enum TimeUnit: Sendable {
    case seconds, milliseconds, unixSeconds, unixMilliseconds

    var isAbsoluteTime: Bool { self == .unixSeconds || self == .unixMilliseconds }
    var isInSeconds: Bool { self == .seconds || self == .unixSeconds }
}

/// An argument that `switch` can match against a word, case-insensitively and without a copy.
struct OptionWord {
    let arguments: Arguments
    let index: Int

    static func ~= (word: StaticString, option: OptionWord) -> Bool { option.arguments.isWord(option.index, word) }
}

/// Reads a request's options from left to right. A missing operand is a syntax error.
struct CommandOptions {
    let request: CommandRequest
    private(set) var index: Int

    var hasMore: Bool { index < request.count }
    var remainingCount: Int { request.count - index }

    /// Takes the next argument if it is this word, and at least `operands` arguments follow.
    mutating func take(_ word: StaticString, operands: Int = 0) -> Bool {
        guard index + operands < request.count, request.isWord(index, word) else { return false }
        index += 1
        return true
    }

    /// Takes the next argument if it is one of these words, and returns the value paired with that word.
    mutating func take<Value>(_ words: KeyValuePairs<StaticString, Value>) -> Value? { words.first { take($0.key) }?.value }

    /// Takes the next argument, to be matched in a `switch`. Returns nil at the end of the request.
    mutating func word() -> OptionWord? { (try? next()).map(request.word) }

    /// Takes the next argument, and returns its index.
    mutating func next() throws(RequestError) -> Int {
        guard hasMore else { throw .syntax }
        index += 1
        return index - 1
    }

    mutating func integer() throws(RequestError) -> Int64 { try request.integer(try next()) }
    mutating func bytes() throws(RequestError) -> Bytes { request.bytes(try next()) }
    mutating func value() throws(RequestError) -> Bytes { try request.value(try next()) }
    mutating func key() throws(RequestError) -> Key { try request.key(try next()) }

    /// Takes an integer. Throws `error` if it is below `minimum`, and the usual error if it is not an integer.
    mutating func integer(from minimum: Int64, else error: String) throws(RequestError) -> Int64 {
        let number = try integer()
        guard number >= minimum else { throw RequestError(error) }
        return number
    }

    mutating func timeUnit() -> TimeUnit? {
        take("EX") ? .seconds : take("PX") ? .milliseconds : take("EXAT") ? .unixSeconds : take("PXAT") ? .unixMilliseconds : nil
    }

    /// Takes `EX seconds`, `PX milliseconds`, `EXAT seconds` or `PXAT milliseconds` if one of them comes next.
    mutating func timeToLive() throws(RequestError) -> TimeToLive? {
        guard let unit = timeUnit() else { return nil }
        return try request.positiveTimeToLive(try next(), unit)
    }

    /// Like `timeToLive`, but for hash fields, whose TTL may be 0.
    mutating func fieldTimeToLive() throws(RequestError) -> TimeToLive? {
        guard let unit = timeUnit() else { return nil }
        let index = try next()
        guard try request.integer(index) >= 0 else { throw request.invalidTTLError }
        return try request.timeToLive(index, unit)
    }
}
