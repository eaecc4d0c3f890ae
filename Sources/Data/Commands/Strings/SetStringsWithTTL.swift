import DecreeRESP
import DecreeRows

/// Whether a write depends on the existence of its keys or fields. The raw values are part of the log format.
enum ExistenceCondition: UInt8 {
    case always = 0
    case ifNoneExists = 1
    case ifAllExist = 2

    /// Takes `NX` or `XX` if that comes next, and does not contradict an earlier one.
    mutating func take(from options: inout CommandOptions) -> Bool {
        if self != .ifAllExist, options.take("NX") {
            self = .ifNoneExists
        } else {
            guard self != .ifNoneExists, options.take("XX") else { return false }
            self = .ifAllExist
        }
        return true
    }

    func holds<Item>(for items: some Sequence<Item>, exists: (Item) throws -> Bool) rethrows -> Bool {
        try self == .always || items.allSatisfy { try exists($0) == (self == .ifAllExist) }
    }

    var commandWords: CommandText { self == .always ? "" : self == .ifNoneExists ? "NX" : "XX" }
}

/// Sets all pairs with one TTL, or sets none if the condition does not hold.
struct SetStringsWithTTL: WriteOperation {
    var pairs: [SetStrings.Pair] = []
    var condition: ExistenceCondition = .always
    var timeToLive: TimeToLive = .unlimited

    static let commands: [DataCommand] = .single(
        "msetex", arity: -4, .slowWrite + [.movableKeys], keys: .counted(at: 1, step: 2, .overwrite, .update), .string,
        tips: [.askSeveralShards, .allSucceed], since: "9.1.0", complexity: "O(N)",
        "Sets the values and the TTL of one or more keys, all or nothing."
    ) { .write(try SetStringsWithTTL($0), .oneOrZero) }

    var code: OperationCode { .kind(33, level: 3, hasTime: true, mayRunInSteps: true, sqlViewLayout: "1@t#-P") }
    var name: String { "set many" }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.rawRepresentable(&condition)
        coder.timeToLive(&timeToLive)
        coder.list(&pairs, SetStrings.Pair()) { $1.operands(&$0) }
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let holds = try conditionHolds(in: rows)
        for pair in pairs where holds { _ = try set(pair).apply(to: &rows, in: context) }
        return .set(isApplied: holds, previous: nil)
    }

    private func conditionHolds(in rows: some ReadableRows) throws -> Bool {
        try condition.holds(for: pairs) { try rows.state(of: $0.key) != nil }
    }

    func events(for key: Key) -> [KeyEvent] { set(SetStrings.Pair(key: key)).events(for: key) }
    func text(_ quoted: KeyQuoter) -> String { "MSETEX " + quoted(pairs.map(\.key)) }

    private func set(_ pair: SetStrings.Pair) -> SetString {
        let set = SetString(key: pair.key, value: pair.value, timeToLive: timeToLive)
        return set.keepingCollectionTTL ?? set
    }

    var redisCommand: CommandText {
        "MSETEX \(pairs.count) \(each: pairs, \.commandWords) \(condition.commandWords) \(timeToLive.commandWords())"
    }
}

extension SetStringsWithTTL: SlicedWrite {
    var items: [SetStrings.Pair] {
        get { pairs }
        set { pairs = newValue }
    }
    var workPerItem: Int { Work.lookUp + Work.write }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let always = SetStringsWithTTL(pairs: pairs, timeToLive: timeToLive)
        return try applyNextSlice(&progress, on: &rows, in: context, of: always) { slice, _, rows in
            try slice.conditionHolds(in: rows) ? nil : .set(isApplied: false, previous: nil)
        }
    }
}

extension SetStringsWithTTL {
    /// `MSETEX numkeys key value … [NX | XX] [EX seconds | PX milliseconds | EXAT seconds | PXAT milliseconds | KEEPTTL]`
    ///
    /// As in Valkey, an option may be repeated, the last TTL wins, and the TTL is validated after the syntax.
    fileprivate init(_ request: CommandRequest) throws(RequestError) {
        guard let count = request.arguments.integer(1), 1...Int64(Int32.max) ~= count else {
            throw RequestError("ERR invalid numkeys value or out of range")
        }
        guard 2 + 2 * count <= request.count else { throw .syntax }
        var options = request.options(from: 2 + 2 * Int(count))
        var time: (unit: TimeUnit, index: Int)?
        while options.hasMore {
            if condition.take(from: &options) { continue }
            if time == nil, options.take("KEEPTTL") {
                timeToLive = .unchanged
            } else {
                guard timeToLive != .unchanged, let unit = options.timeUnit(), unit == time?.unit ?? unit else { throw .syntax }
                time = (unit, try options.next())
            }
        }
        if let time { timeToLive = try request.positiveTimeToLive(time.index, time.unit) }
        for index in 1...Int(count) {
            pairs.append(SetStrings.Pair(key: try request.key(2 * index), value: try request.value(2 * index + 1)))
        }
    }
}
