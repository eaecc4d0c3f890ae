import DecreeRESP
package import DecreeRows

/// Changes the TTL of a key (docs/internals/expiry.md). Returns 1 if anything has changed.
package struct Expire: WriteOperation {
    package var key: Key
    package var timeToLive: TimeToLive
    package var condition: ExpiryCondition

    package init(key: Key = [], _ timeToLive: TimeToLive = .unlimited, condition: ExpiryCondition = .always) {
        self.key = key
        self.timeToLive = timeToLive
        self.condition = condition
    }

    package static let commands: [DataCommand] = [
        command("expire", .seconds, since: "1.0.0", "Sets a key's TTL in seconds."),
        command("pexpire", .milliseconds, since: "2.6.0", "Sets a key's TTL in milliseconds."),
        command("expireat", .unixSeconds, since: "1.2.0", "Sets a key's expiry time, in seconds since 1970."),
        command("pexpireat", .unixMilliseconds, since: "2.6.0", "Sets a key's expiry time, in milliseconds since 1970."),
        DataCommand(
            "persist", arity: 2, [.write, .fast], keys: .updatesKey, .generic, since: "2.2.0", "Lets a key live until it is deleted."
        ) { .write(Expire(key: try $0.key(1), .unlimited), .integer) },
    ]

    /// `EXPIRE key seconds [NX | XX | GT | LT]`
    private static func command(_ name: String, _ unit: TimeUnit, since: String, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -3, [.write, .fast], keys: .updatesKey, .generic, since: since, summary) {
            let condition = try condition(of: $0)
            let timeToLive = try $0.timeToLive(2, unit)
            return .write(Expire(key: try $0.key(1), timeToLive, condition: condition), .integer)
        }
    }

    private static func condition(of request: CommandRequest) throws(RequestError) -> ExpiryCondition {
        var isNone = false
        var isAny = false
        var isLater = false
        var isEarlier = false
        for index in 3..<request.count {
            switch request.word(index) {
            case "NX": isNone = true
            case "XX": isAny = true
            case "GT": isLater = true
            case "LT": isEarlier = true
            default: throw RequestError("ERR Unsupported option \(request.arguments.text(index))")
            }
        }
        guard !isNone || !(isAny || isLater || isEarlier) else {
            throw RequestError("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        guard !isLater || !isEarlier else { throw RequestError("ERR GT and LT options at the same time are not compatible") }
        if isEarlier { return isAny ? .ifHasTTLAndEarlier : .ifEarlier }
        return isNone ? .ifNoTTL : isLater ? .ifLater : isAny ? .ifHasTTL : .always
    }

    package var code: OperationCode { .kind(20, hasTime: true) }
    package var isBatchable: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.rawRepresentable(&condition)
        coder.timeToLive(&timeToLive)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let expiry = timeToLive.expiry(at: rows.time)
        guard let state = try rows.state(of: key), condition.holds(current: state.expiresAt, new: expiry),
            timeToLive != .unlimited || state.expiresAt != nil, let content = try rows.content(of: key, state, reading: 0)
        else { return .integer(0) }
        switch (content, expiry) {
        case (_, nil): if try rows.remove(key) { rows.recordRemovals(expired: ExpiredCounts(keys: 1)) }
        case (.string(let value), let expiry?): try rows.put(key, value, expiry: expiry, slot: context.slot)
        case (.collection(let collection), let expiry?): try rows.put(key, collection, expiry: expiry, slot: context.slot)
        }
        return .integer(1)
    }

    package func events(for key: Key) -> [KeyEvent] { [.generic(timeToLive == .unlimited ? "persist" : "expire")] }

    package func text(_ quoted: KeyQuoter) -> String {
        let option =
            switch condition {
            case .always: ""
            case .ifNoTTL: " NX"
            case .ifHasTTL: " XX"
            case .ifLater: " GT"
            case .ifEarlier: " LT"
            case .ifHasTTLAndEarlier: " XX LT"
            }
        return switch timeToLive {
        case .unlimited: "PERSIST \(quoted(key))"
        case .unchanged: "PEXPIRE \(quoted(key))"
        case .milliseconds(let span): "PEXPIRE \(quoted(key)) \(span)\(option)"
        case .until(let instant): "PEXPIREAT \(quoted(key)) \(instant)\(option)"
        }
    }

    package var redisCommand: CommandText {
        switch timeToLive {
        case .milliseconds(let span): "PEXPIRE \(key: key) \(span) \(condition.commandWords)"
        case .until(let instant): "PEXPIREAT \(key: key) \(instant) \(condition.commandWords)"
        case .unlimited: "PERSIST \(key: key)"
        case .unchanged: .unavailable
        }
    }
}

/// Changes the TTL of a string, and returns its value.
struct GetAndExpire: WriteOperation {
    var key: Key = []
    var timeToLive: TimeToLive = .unlimited

    static let commands: [DataCommand] = .single(
        "getex", arity: -2, [.write, .fast], keys: .readsAndUpdates, .string, since: "6.2.0",
        "Returns the value of a key after setting when it expires."
    ) {
        let key = try $0.key(1)
        var options = $0.options(from: 2)
        guard options.hasMore else { return .get(key) }
        guard let timeToLive = options.take("PERSIST") ? .unlimited : try options.timeToLive(), !options.hasMore else {
            throw RequestError.syntax
        }
        return .write(GetAndExpire(key: key, timeToLive: timeToLive), .value)
    }

    var code: OperationCode { .kind(21, hasTime: true) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.timeToLive(&timeToLive)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let value = try rows.value(of: key) else { return .value(nil) }
        _ = try Expire(key: key, timeToLive).apply(to: &rows, in: context)
        return .value(value)
    }

    func events(for key: Key) -> [KeyEvent] { Expire(key: key, timeToLive).events(for: key) }
    func text(_ quoted: KeyQuoter) -> String { "GETEX \(quoted(key))\(timeToLive.optionText)" }

    var redisCommand: CommandText { "GETEX \(key: key) \(timeToLive.commandWords(unlimited: "PERSIST"))" }
}

/// Returns a key's TTL in milliseconds: -1 if it does not expire, and -2 if it does not exist.
package struct GetTimeToLive: ReadOperation {
    package var key: Key
    /// Whether to return the absolute expiry time instead.
    package var isAbsoluteTime: Bool

    package init(key: Key = [], isAbsoluteTime: Bool = false) {
        self.key = key
        self.isAbsoluteTime = isAbsoluteTime
    }

    package static let commands: [DataCommand] = [
        command("ttl", .seconds, since: "1.0.0", "Returns a key's TTL in seconds."),
        command("pttl", .milliseconds, since: "2.6.0", "Returns a key's TTL in milliseconds."),
        command("expiretime", .unixSeconds, since: "7.0.0", "Returns when a key expires, in seconds since 1970."),
        command("pexpiretime", .unixMilliseconds, since: "7.0.0", "Returns when a key expires, in milliseconds since 1970."),
    ]

    private static func command(_ name: String, _ unit: TimeUnit, since: String, _ summary: String) -> DataCommand {
        let form = ReplyForm.integer { .integer(unit.isInSeconds ? $0.inSeconds : $0) }
        return DataCommand(
            name, arity: 2, .fastRead, keys: .reads, .generic, tips: unit.isAbsoluteTime ? [] : [.anyOutput], since: since, summary
        ) {
            .read(GetTimeToLive(key: try $0.key(1), isAbsoluteTime: unit.isAbsoluteTime), form)
        }
    }

    package var code: OperationCode { .kind(14) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&isAbsoluteTime)
    }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let state = try rows.state(of: key) else { return .integer(-2) }
        guard let expiresAt = state.expiresAt else { return .integer(-1) }
        let now = max(context.now, rows.time)
        return .integer(Int64(clamping: isAbsoluteTime ? expiresAt : expiresAt > now ? expiresAt - now : 0))
    }
}

extension TimeToLive {
    /// The TTL as an option of `SET` or `GETEX`, with a leading space.
    var optionText: String {
        switch self {
        case .unlimited: " PERSIST"
        case .unchanged: " KEEPTTL"
        case .milliseconds(let span): " PX \(span)"
        case .until(let instant): " PXAT \(instant)"
        }
    }
}
