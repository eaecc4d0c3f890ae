import DecreeRESP
import DecreeRows

// The status codes that Redis returns for a field, in place of its TTL or of a success code.
private let noSuchField: Int64 = -2
private let noTimeToLive: Int64 = -1

/// Sets the TTL of fields. For each, it returns 0 if the condition fails, 1 if the TTL was set, or 2 if the time had already passed and the
/// field was removed.
struct HashExpire: WriteOperation {
    var key: Key = []
    var timeToLive: TimeToLive = .milliseconds(0)
    var condition: ExpiryCondition = .always
    var fields: [Bytes] = []

    static let commands: [DataCommand] = [
        command("hexpire", .seconds, "Sets the TTL of fields in seconds."),
        command("hpexpire", .milliseconds, "Sets the TTL of fields in milliseconds."),
        command("hexpireat", .unixSeconds, "Sets when fields expire, in seconds since 1970."),
        command("hpexpireat", .unixMilliseconds, "Sets when fields expire, in milliseconds since 1970."),
    ]

    /// `HEXPIRE key seconds [NX | XX | GT | LT] FIELDS count field …`
    private static func command(_ name: String, _ unit: TimeUnit, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -6, .fastWrite, keys: .updatesKey, .hash, since: "7.4.0", complexity: "O(N)", summary) { request in
            let timeToLive = try request.timeToLive(2, unit)
            guard try request.integer(2) >= 0 else { throw RequestError("ERR invalid expire time, must be >= 0") }
            var options = request.options(from: 3)
            let condition: ExpiryCondition? = options.take(["NX": .ifNoTTL, "XX": .ifHasTTL, "GT": .ifLater, "LT": .ifEarlier])
            guard condition == nil || options.take(["NX": 0, "XX": 0, "GT": 0, "LT": 0]) == nil else {
                throw RequestError("ERR NX and XX, GT or LT options at the same time are not compatible")
            }
            let (key, fields) = try request.keyAndFields(at: options.index)
            return .write(HashExpire(key: key, timeToLive: timeToLive, condition: condition ?? .always, fields: fields), .integers)
        }
    }

    var code: OperationCode { .collection(19) }
    var changedHashKey: Key? { key }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.timeToLive(&timeToLive)
        coder.require(timeToLive != .unlimited && timeToLive != .unchanged, "the TTL of fields")
        coder.rawRepresentable(&condition)
        coder.strings(&fields)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var hash = try rows.openExistingHash(key) else { return .integers(fields.map { _ in noSuchField }) }
        let expiry = timeToLive.expiry(at: rows.time)
        let results: [Int64?] = try fields.map { name in
            guard let field = try rows.member(name, of: hash.header) else { return noSuchField }
            guard condition.holds(current: try rows.expiry(ofFieldAt: field.subkey, of: hash.header), new: expiry) else { return 0 }
            try hash.setTimeToLive(timeToLive, of: field, in: &rows)
            return expiry == nil ? 2 : 1
        }
        try hash.writeHeader(in: &rows, slot: context.slot)
        return .integers(results)
    }

    func events(for key: Key) -> [KeyEvent] { [timeToLive.fieldEvent] }

    var redisCommand: CommandText {
        switch timeToLive {
        case .milliseconds(let span): "HPEXPIRE \(key: key) \(span) \(condition.commandWords) FIELDS \(fields.count) \(fields)"
        case .until(let instant): "HPEXPIREAT \(key: key) \(instant) \(condition.commandWords) FIELDS \(fields.count) \(fields)"
        case .unlimited, .unchanged: .unavailable
        }
    }
}

/// Removes the TTL of fields. Returns 1 for each that had one.
struct HashPersist: WriteOperation {
    var key: Key = []
    var fields: [Bytes] = []

    static let commands: [DataCommand] = .single(
        "hpersist", arity: -5, .fastRemoval, keys: .updatesKey, .hash, since: "7.4.0", complexity: "O(N)",
        "Lets fields live as long as their key."
    ) {
        let (key, fields) = try $0.keyAndFields(at: 2)
        return .write(HashPersist(key: key, fields: fields), .integers)
    }

    var code: OperationCode { .collection(20) }
    var changedHashKey: Key? { key }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.strings(&fields)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var hash = try rows.openExistingHash(key) else { return .integers(fields.map { _ in noSuchField }) }
        let results: [Int64?] = try fields.map { name in
            guard let field = try rows.member(name, of: hash.header) else { return noSuchField }
            guard try rows.expiry(ofFieldAt: field.subkey, of: hash.header) != nil else { return noTimeToLive }
            try hash.setExpiry(nil, ofFieldAt: field.subkey, in: &rows)
            return 1
        }
        try hash.writeHeader(in: &rows, slot: context.slot)
        return .integers(results)
    }

    func events(for key: Key) -> [KeyEvent] { [.hash("hpersist")] }

    var redisCommand: CommandText { "HPERSIST \(key: key) FIELDS \(fields.count) \(fields)" }
}

/// Returns the values of fields, and sets their TTL.
struct HashGetAndExpire: WriteOperation {
    var key: Key = []
    var timeToLive: TimeToLive = .unlimited
    var fields: [Bytes] = []

    /// `HGETEX key [EX seconds | PX milliseconds | EXAT second | PXAT millisecond | PERSIST] FIELDS count field …`
    static let commands: [DataCommand] = .single(
        "hgetex", arity: -5, .fastRemoval, keys: .readsAndDeletes, .hash, since: "8.0.0", complexity: "O(N)",
        "Returns the values of fields after setting when they expire."
    ) {
        var options = $0.options(from: 2)
        let timeToLive = options.take("PERSIST") ? .unlimited : try options.fieldTimeToLive()
        let (key, fields) = try $0.keyAndFields(at: options.index)
        guard let timeToLive else { return .read(GetMembers(key: key, kind: .hash, members: fields), .values) }
        return .write(HashGetAndExpire(key: key, timeToLive: timeToLive, fields: fields), .values)
    }

    var code: OperationCode { .collection(21) }
    var changedHashKey: Key? { key }
    var mayAnswerManyElements: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.timeToLive(&timeToLive)
        coder.strings(&fields)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var hash = try rows.openExistingHash(key) else { return .values(fields.map { _ in nil }) }
        var budget = context.budget
        var reads = CommandReadCache<Bytes, Bytes>()
        let values: [Bytes?] = try fields.map { name in
            guard let field = try rows.member(name, of: hash.header) else { return nil }
            try hash.setTimeToLive(timeToLive, of: field, in: &rows)
            try budget.spend(field.value.count)
            return reads.value(of: field.subkey, byteCount: \.count) { field.value }
        }
        try hash.writeHeader(in: &rows, slot: context.slot)
        return .values(values)
    }

    func events(for key: Key) -> [KeyEvent] { [timeToLive == .unlimited ? .hash("hpersist") : timeToLive.fieldEvent] }

    var redisCommand: CommandText { "HGETEX \(key: key) \(timeToLive.commandWords(unlimited: "PERSIST")) FIELDS \(fields.count) \(fields)" }
}

/// Sets fields with a TTL. Returns 0 if the condition does not hold, and otherwise 1.
struct HashSetWithTTL: WriteOperation {
    var key: Key = []
    var timeToLive: TimeToLive = .unlimited
    var condition: ExistenceCondition = .always
    /// The condition on the key itself. `condition` applies to the fields.
    var keyCondition: ExistenceCondition = .always
    var fieldsAndValues: [Bytes] = []

    /// `HSETEX key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT second | PXAT millisecond | KEEPTTL]`
    /// `FIELDS count field value …`
    static let commands: [DataCommand] = .single(
        "hsetex", arity: -6, .fastWrite, keys: .updatesKey, .hash, since: "8.0.0", complexity: "O(N)",
        "Sets fields, which expire at a time."
    ) {
        var set = HashSetWithTTL()
        var options = $0.options(from: 2)
        while options.hasMore, !$0.isWord(options.index, "FIELDS") {
            if let condition: ExistenceCondition = options.take(["FNX": .ifNoneExists, "FXX": .ifAllExist]) {
                guard set.condition == .always || set.condition == condition else { throw RequestError.syntax }
                set.condition = condition
            } else if !set.keyCondition.take(from: &options) {
                guard set.timeToLive == .unlimited, let option = options.take("KEEPTTL") ? .unchanged : try options.fieldTimeToLive() else {
                    throw RequestError.syntax
                }
                set.timeToLive = option
            }
        }
        (set.key, set.fieldsAndValues) = try $0.keyAndFields(at: options.index, withValues: true)
        return .write(set, .integer)
    }

    var code: OperationCode { keyCondition == .always ? .collection(22) : .collection(24, level: 3) }
    var changedHashKey: Key? { key }
    var variants: [HashSetWithTTL] { [HashSetWithTTL(), HashSetWithTTL(keyCondition: .ifNoneExists)] }
    /// This name must not change: the ledger's SQL views have shown it since release 0.2.0.
    var name: String { "hash set for time" }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.timeToLive(&timeToLive)
        coder.rawRepresentable(&condition)
        if keyCondition != .always { coder.rawRepresentable(&keyCondition) }
        coder.strings(&fieldsAndValues)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var hash = try rows.openHash(key)
        let holds = try conditionsHold(for: hash.header, in: rows)
        for (field, value) in fieldsAndValues.inPairs where holds {
            let subkey = MemberSubkey.of(field)
            try hash.putField(value, at: subkey, insteadOf: rows.element(subkey, of: hash.header), in: &rows, context)
            try hash.setTimeToLive(timeToLive, of: Element(subkey: subkey, value: value), in: &rows)
        }
        try hash.writeHeader(in: &rows, slot: context.slot)
        return .integer(holds ? 1 : 0)
    }

    private func conditionsHold(afterExpiryIn rows: some ReadableRows) throws -> Bool {
        var staged = StagedRows(over: rows)
        return try conditionsHold(for: staged.openHash(key).header, in: staged)
    }

    private func conditionsHold(for hash: Collection, in rows: some ReadableRows) throws -> Bool {
        try keyCondition.holds(for: [hash]) { $0.count > 0 }
            && condition.holds(for: fieldsAndValues.inPairs) { try rows.member($0.0, of: hash) != nil }
    }

    func events(for key: Key) -> [KeyEvent] {
        if timeToLive == .unlimited || timeToLive == .unchanged { return [.hash("hset")] }
        return [.hash("hset"), .hash("hexpire")] + (timeToLive == .until(0) ? [timeToLive.fieldEvent] : [])
    }

    var redisCommand: CommandText {
        let ofFields: CommandText = "\("FNX", if: condition == .ifNoneExists) \("FXX", if: condition == .ifAllExist)"
        let count = fieldsAndValues.count / 2
        return "HSETEX \(key: key) \(keyCondition.commandWords) \(ofFields) \(timeToLive.commandWords()) FIELDS \(count) \(fieldsAndValues)"
    }
}

/// Returns for each field its TTL or its expiry time, in milliseconds.
struct HashTimes: ReadOperation {
    var key: Key = []
    var isAbsoluteTime: Bool = false
    var fields: [Bytes] = []

    static let commands: [DataCommand] = [
        command("httl", .seconds, "Returns the TTL of fields in seconds."),
        command("hpttl", .milliseconds, "Returns the TTL of fields in milliseconds."),
        command("hexpiretime", .unixSeconds, "Returns when fields expire, in seconds since 1970."),
        command("hpexpiretime", .unixMilliseconds, "Returns when fields expire, in milliseconds since 1970."),
    ]

    private static func command(_ name: String, _ unit: TimeUnit, _ summary: String) -> DataCommand {
        let form: ReplyForm = unit.isInSeconds ? .integers { .array($0.map { .number($0?.inSeconds) }) } : .integers
        return DataCommand(name, arity: -5, .fastRead, keys: .reads, .hash, since: "7.4.0", complexity: "O(N)", summary) {
            let (key, fields) = try $0.keyAndFields(at: 2)
            return .read(HashTimes(key: key, isAbsoluteTime: unit.isAbsoluteTime, fields: fields), form)
        }
    }

    var code: OperationCode { .collection(23) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&isAbsoluteTime)
        coder.strings(&fields)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let hash = try rows.collection(of: key, .hash) else { return .integers(fields.map { _ in noSuchField }) }
        let due = try rows.expiredFields(of: hash)
        let now = max(context.now, rows.time)
        return .integers(
            try fields.map { name in
                let subkey = MemberSubkey.of(name)
                guard !due.contains(subkey), try rows.element(subkey, of: hash) != nil else { return noSuchField }
                guard let time = try rows.expiry(ofFieldAt: subkey, of: hash) else { return noTimeToLive }
                return Int64(clamping: isAbsoluteTime ? time : time - min(time, now))
            })
    }
}

extension TimeToLive {
    fileprivate var fieldEvent: KeyEvent { .hash(self == .until(0) ? "hexpired" : "hexpire") }
}

extension HashExpire: SlicedWrite {
    var items: [Bytes] {
        get { fields }
        set { fields = newValue }
    }
    var workPerItem: Int { OpenCollection.fieldExpiryWork }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}

extension HashPersist: SlicedWrite {
    var items: [Bytes] {
        get { fields }
        set { fields = newValue }
    }
    var workPerItem: Int { OpenCollection.fieldExpiryWork }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}

extension HashGetAndExpire: SlicedWrite {
    var items: [Bytes] {
        get { fields }
        set { fields = newValue }
    }
    var workPerItem: Int { OpenCollection.fieldExpiryWork }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context, of: self) { slice, progress, rows in
            try progress.addValuesToAnswerSize(ofAnswering: slice.fields, of: key, rows, in: context)
        }
    }
}

extension HashSetWithTTL: SlicedWrite {
    var items: [Bytes] {
        get { fieldsAndValues }
        set { fieldsAndValues = newValue }
    }
    var workPerItem: Int { OpenCollection.fieldExpiryWork / 2 }
    var itemsPerGroup: Int { 2 }

    func combinedOutcome(_ outcomes: [Outcome]) -> Outcome { outcomes[0] }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let always = HashSetWithTTL(key: key, timeToLive: timeToLive, fieldsAndValues: fieldsAndValues)
        return try applyNextSlice(&progress, on: &rows, in: context, of: always) { slice, _, rows in
            // Treat expired fields as absent, but don't remove them yet. If they are the last fields, removing them would delete the key
            // and its TTL.
            try slice.conditionsHold(afterExpiryIn: rows) ? nil : slice.apply(to: &rows, in: context)
        }
    }
}
