import DecreeRESP
package import DecreeRows

/// Sets fields, and removes their TTLs. Returns how many are new.
package struct HashSet: WriteOperation {
    var key: Key = []
    var onlyIfAbsent: Bool = false
    var fieldsAndValues: [Bytes] = []

    package static let commands: [DataCommand] = [
        DataCommand(
            "hset", arity: -4, .fastWrite, keys: .updatesKey, .hash, since: "2.0.0", complexity: "O(N)",
            "Sets fields of a hash, and returns how many are new."
        ) { .write(try parse($0), .integer) },
        DataCommand(
            "hsetnx", arity: 4, .fastWrite, keys: .insertsIntoKey, .hash, since: "2.0.0",
            "Sets a field of a hash only when the field doesn't exist."
        ) { .write(try parse($0, onlyIfAbsent: true), .integer) },
        DataCommand(
            "hmset", arity: -4, .fastWrite, keys: .updatesKey, .hash, since: "2.0.0", complexity: "O(N)",
            "Sets fields of a hash. HSET is the newer name."
        ) { .write(try parse($0), .ok) },
    ]

    private static func parse(_ request: CommandRequest, onlyIfAbsent: Bool = false) throws(RequestError) -> HashSet {
        guard request.count.isMultiple(of: 2) else { throw .wrongArity(request.name) }
        let fieldsAndValues = try request.values(from: 2)
        return HashSet(key: try request.key(1), onlyIfAbsent: onlyIfAbsent, fieldsAndValues: fieldsAndValues)
    }

    package var code: OperationCode { .collection(10) }
    package var isBatchable: Bool { true }
    package var changedHashKey: Key? { key }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.flag(&onlyIfAbsent)
        coder.strings(&fieldsAndValues)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var hash = try rows.openHash(key)
        var added: Int64 = 0
        for (field, value) in fieldsAndValues.inPairs {
            let subkey = MemberSubkey.of(field)
            let old = try rows.element(subkey, of: hash.header)
            if old == nil { added += 1 } else if onlyIfAbsent { continue }
            try hash.putField(value, at: subkey, insteadOf: old, in: &rows, context)
            try hash.setExpiry(nil, ofFieldAt: subkey, in: &rows)
        }
        try hash.writeHeader(in: &rows, slot: context.slot)
        return .integer(added)
    }

    package func events(for key: Key) -> [KeyEvent] { [.hash("hset")] }

    package var redisCommand: CommandText { "\(onlyIfAbsent ? "HSETNX" : "HSET") \(key: key) \(fieldsAndValues)" }
}

/// Returns the values of fields, and removes them.
struct HashTake: WriteOperation {
    var key: Key = []
    var fields: [Bytes] = []

    static let commands: [DataCommand] = .single(
        "hgetdel", arity: -5, .fastRemoval, keys: .readsAndDeletes, .hash, since: "8.0.0", complexity: "O(N)",
        "Returns the values of fields, and deletes them."
    ) {
        let (key, fields) = try $0.keyAndFields(at: 2)
        return .write(HashTake(key: key, fields: fields), .values)
    }

    var code: OperationCode { .collection(14) }
    var changedHashKey: Key? { key }
    var onlyRemoves: Bool { true }
    var mayAnswerManyElements: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.strings(&fields)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let hasRepeats = fields.count > 1 && Set(fields).count < fields.count
        var values = try rows.memberValues(fields, of: key, .hash, budget: hasRepeats ? .unlimited : context.budget)
        // A repeated field is already deleted, so it yields nil. Release 0.2.0 returns its value each time.
        var taken: Set<Bytes> = []
        for index in values.indices where !context.isBelowLevel3 && !taken.insert(fields[index]).inserted { values[index] = nil }
        _ = try RemoveMembers(key: key, kind: .hash, members: fields).apply(to: &rows, in: context)
        return .values(values)
    }

    func events(for key: Key) -> [KeyEvent] { [.hash("hdel")] }

    var redisCommand: CommandText { "HGETDEL \(key: key) FIELDS \(fields.count) \(fields)" }
}

/// Adds to the integer of a field, and returns the sum.
package struct HashIncrement: WriteOperation {
    var key: Key = []
    var amount: Int64 = 0
    var field: Bytes = []

    package static let commands: [DataCommand] = .single(
        "hincrby", arity: 4, .fastWrite, keys: .readsAndUpdates, .hash, since: "2.0.0",
        "Adds to the integer of a field. A new field begins at 0."
    ) { .write(HashIncrement(key: try $0.key(1), amount: try $0.integer(3), field: try $0.value(2)), .integer) }

    package var code: OperationCode { .collection(12) }
    package var isBatchable: Bool { true }
    package var changedHashKey: Key? { key }
    package var hasShortAnswer: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.number(&amount)
        coder.string(&field)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        try rows.changeField(field, of: key, in: context) { old in
            guard let number = old.map(\.asInteger) ?? 0 else { return (nil, .failed(.fieldNotAnInteger)) }
            let (sum, overflows) = number.addingReportingOverflow(amount)
            return overflows ? (nil, .failed(.overflow)) : (Bytes(String(sum).utf8), .integer(sum))
        }
    }

    package func events(for key: Key) -> [KeyEvent] { [.hash("hincrby")] }

    package var redisCommand: CommandText { "HINCRBY \(key: key) \(field) \(amount)" }
}

/// Adds to the decimal number of a field, and returns the sum.
struct HashIncrementDecimal: WriteOperation {
    var key: Key = []
    var valueBytesMax: Int = 0
    var field: Bytes = []
    var amount: Bytes = []

    static let commands: [DataCommand] = .single(
        "hincrbyfloat", arity: 4, .fastWrite, keys: .readsAndUpdates, .hash, since: "2.6.0",
        "Adds to the decimal number of a field. A new field begins at 0."
    ) {
        guard let amount = DecimalNumber(text: $0.bytes(3)) else { throw RequestError(.notADecimal) }
        guard !amount.isInfinite else { throw RequestError("ERR value is NaN or Infinity") }
        let increment = HashIncrementDecimal(
            key: try $0.key(1), valueBytesMax: $0.parser.valueBytesMax, field: try $0.value(2), amount: try $0.value(3))
        return .write(increment, .value)
    }

    var code: OperationCode { .collection(13) }
    var changedHashKey: Key? { key }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.number(&valueBytesMax)
        coder.string(&field)
        coder.string(&amount)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        try rows.changeField(field, of: key, in: context) { old in
            guard let number = old.map(DecimalNumber.init(text:)) ?? .zero, let amount = DecimalNumber(text: amount) else {
                return (nil, .failed(.fieldNotADecimal))
            }
            guard let sum = (number + amount)?.text else { return (nil, .failed(.notFinite)) }
            return sum.count <= valueBytesMax ? (sum, .value(sum)) : (nil, .failed(.valueTooLarge))
        }
    }

    func events(for key: Key) -> [KeyEvent] { [.hash("hincrbyfloat")] }

    var redisCommand: CommandText { "HINCRBYFLOAT \(key: key) \(field) \(amount)" }
}

extension Rows {
    /// Updates a field. `change` gets its value and returns the new one, or nil to keep it. Expired fields are removed either way.
    fileprivate mutating func changeField(
        _ field: Bytes, of key: Key, in context: OperationContext, _ change: (Bytes?) -> (value: Bytes?, outcome: Outcome)
    ) throws -> Outcome {
        var hash = try openHash(key)
        let subkey = MemberSubkey.of(field)
        let old = try element(subkey, of: hash.header)
        let (value, outcome) = change(old)
        if let value { try hash.putField(value, at: subkey, insteadOf: old, in: &self, context) }
        try hash.writeHeader(in: &self, slot: context.slot)
        return outcome
    }
}

extension Array {
    /// The items as consecutive pairs. An unpaired last item is omitted.
    var inPairs: some Sequence<(Element, Element)> { stride(from: 0, to: count - 1, by: 2).lazy.map { (self[$0], self[$0 + 1]) } }
}

extension HashSet: SlicedWrite {
    var items: [Bytes] {
        get { fieldsAndValues }
        set { fieldsAndValues = newValue }
    }
    var workPerItem: Int { (Work.lookUp + Work.write) / 2 }
    package var onlyAdds: Bool { true }
    var itemsPerGroup: Int { 2 }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}

extension HashTake: SlicedWrite {
    var items: [Bytes] {
        get { fields }
        set { fields = newValue }
    }
    var workPerItem: Int { 2 * Work.lookUp + Work.write }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context, of: self) { slice, progress, rows in
            try progress.addValuesToAnswerSize(ofAnswering: slice.fields, of: key, rows, in: context)
        }
    }
}

extension WriteProgress {
    /// Adds these fields' values to the answer's size. Returns a failure once the answer is too large, and otherwise nil.
    mutating func addValuesToAnswerSize(ofAnswering fields: [Bytes], of key: Key, _ rows: some ReadableRows, in context: OperationContext)
        throws
        -> Outcome?
    {
        addToAnswerSize(with: .values(try rows.memberValues(fields, of: key, .hash, budget: context.budget)), in: context)
            ? nil : .failed(.answersTooLarge)
    }
}
