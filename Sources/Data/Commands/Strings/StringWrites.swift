import DecreeRESP
package import DecreeRows

/// Sets all pairs atomically, at one slot.
package struct SetStrings: WriteOperation {
    package struct Pair: Hashable, Sendable {
        package var key: Key
        package var value: Bytes

        package init(key: Key = [], value: Bytes = []) {
            self.key = key
            self.value = value
        }

        mutating func operands(_ coder: inout OperandCoder) {
            coder.key(&key, .write)
            coder.string(&value)
        }

        var commandWords: CommandText { "\(key: key) \(value)" }
    }

    package var pairs: [Pair]
    /// Sets nothing if any of the keys exists.
    package var onlyIfAbsent: Bool

    package init(pairs: [Pair] = [], onlyIfAbsent: Bool = false) {
        self.pairs = pairs
        self.onlyIfAbsent = onlyIfAbsent
    }

    package static let commands: [DataCommand] = [
        DataCommand(
            "mset", arity: -3, .slowWrite, keys: .run(1, -1, step: 2, [.overwrite, .update]), .string,
            tips: [.askSeveralShards, .allSucceed], since: "1.0.1", complexity: "O(N)",
            "Sets the values of one or more keys, all or nothing."
        ) { .write(SetStrings(pairs: try pairs(of: $0)), .ok) },
        DataCommand(
            "msetnx", arity: -3, .slowWrite, keys: .run(1, -1, step: 2, [.overwrite, .insert]), .string,
            tips: [.askSeveralShards, .minimum], since: "1.0.1", complexity: "O(N)",
            "Sets the values of one or more keys, only when none of the keys exists."
        ) { .write(SetStrings(pairs: try pairs(of: $0), onlyIfAbsent: true), .oneOrZero) },
    ]

    private static func pairs(of request: CommandRequest) throws -> [Pair] {
        guard request.count % 2 == 1 else { throw RequestError.wrongArity(request.name) }
        return try (0..<request.count / 2).map { Pair(key: try request.key(2 * $0 + 1), value: try request.value(2 * $0 + 2)) }
    }

    package var code: OperationCode { onlyIfAbsent ? .kind(13, mayRunInSteps: true) : .kind(2, level: 1, mayRunInSteps: true) }
    package var variants: [SetStrings] { [SetStrings(), SetStrings(onlyIfAbsent: true)] }

    package mutating func operands(_ coder: inout OperandCoder) { coder.list(&pairs, Pair()) { $1.operands(&$0) } }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        if let outcomeIfConditionFails: Outcome = try outcomeIfConditionFails(by: rows) { return outcomeIfConditionFails }
        for pair in pairs { try rows.put(pair.key, pair.value, slot: context.slot) }
        return onlyIfAbsent ? .set(isApplied: true, previous: nil) : .done
    }

    private func outcomeIfConditionFails(by rows: some ReadableRows) throws -> Outcome? {
        try onlyIfAbsent && pairs.contains { try rows.state(of: $0.key) != nil } ? .set(isApplied: false, previous: nil) : nil
    }

    package func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    package func text(_ quoted: KeyQuoter) -> String { (onlyIfAbsent ? "MSETNX " : "MSET ") + quoted(pairs.map(\.key)) }

    package var redisCommand: CommandText { "\(onlyIfAbsent ? "MSETNX" : "MSET") \(each: pairs, \.commandWords)" }
}

/// Appends to a value. Returns the new length.
package struct Append: WriteOperation {
    package var key: Key
    package var value: Bytes
    /// The longest result that the proposer's cluster settings allow. It is an operand, so that every replica comes to the same outcome.
    package var resultBytesMax: UInt32

    package init(key: Key = [], value: Bytes = [], resultBytesMax: UInt32 = .max) {
        self.key = key
        self.value = value
        self.resultBytesMax = resultBytesMax
    }

    package static let commands: [DataCommand] = .single(
        "append", arity: 3, .fastWrite, keys: .insertsIntoKey, .string, since: "2.0.0",
        "Appends to the value of a key. Creates the key if it doesn't exist."
    ) { .write(Append(key: try $0.key(1), value: try $0.value(2), resultBytesMax: UInt32(clamping: $0.parser.valueBytesMax)), .integer) }

    package var code: OperationCode { .kind(5, level: 1) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&resultBytesMax)
        coder.string(&value)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var result = try rows.string(of: key, reading: 0) ?? .empty
        guard result.count + value.count <= min(context.valueBytesMax, Int(resultBytesMax)) else { return .failed(.valueTooLarge) }
        result.write(value, at: result.count)
        try rows.put(key, result, expiry: .unchanged, slot: context.slot)
        return .integer(Int64(result.count))
    }

    package func events(for key: Key) -> [KeyEvent] { [.string("append")] }
    package func text(_ quoted: KeyQuoter) -> String { "APPEND \(quoted(key)) \(quoted(value))" }

    package var redisCommand: CommandText { "APPEND \(key: key) \(value)" }
}

/// Overwrites a value from `offset` on. Zeros fill a gap between the value's end and `offset`. Returns the new length.
struct SetRange: WriteOperation {
    var key: Key = []
    var offset: UInt32 = 0
    var part: Bytes = []

    static let commands: [DataCommand] = .single(
        "setrange", arity: 4, .slowWrite, keys: .updatesKey, .string, since: "2.2.0", complexity: "O(N)",
        "Overwrites a part of a value, from an offset on. Creates the key if it doesn't exist."
    ) {
        let key = try $0.key(1)
        let offset = try $0.integer(2)
        guard offset >= 0 else { throw RequestError("ERR offset is out of range") }
        let part = try $0.value(3)
        // For an empty `part`, Redis returns the length, and does not create the key.
        guard !part.isEmpty else { return .read(GetLength(key: key), .integer) }
        guard let offset = UInt32(exactly: offset), Int(offset) + part.count <= $0.parser.valueBytesMax else {
            throw RequestError(.valueTooLarge)
        }
        return .write(SetRange(key: key, offset: offset, part: part), .integer)
    }

    var code: OperationCode { .kind(14) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&offset)
        coder.string(&part)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let end = Int(offset) + part.count
        guard end <= context.valueBytesMax else { return .failed(.valueTooLarge) }
        var value = try rows.string(of: key, reading: part.count) ?? .empty
        value.write(part, at: Int(offset))
        try rows.put(key, value, expiry: .unchanged, slot: context.slot)
        return .integer(Int64(value.count))
    }

    func events(for key: Key) -> [KeyEvent] { [.string("setrange")] }
    func text(_ quoted: KeyQuoter) -> String { "SETRANGE \(quoted(key)) \(offset) \(quoted(part))" }

    var redisCommand: CommandText { "SETRANGE \(key: key) \(offset) \(part)" }
}

package struct GetAndDelete: WriteOperation {
    package var key: Key

    package init(key: Key = []) { self.key = key }

    package static let commands: [DataCommand] = .single(
        "getdel", arity: 2, .fastRemoval, keys: .readsAndDeletes, .string, since: "6.2.0",
        "Returns the value of a key after deleting the key."
    ) { .write(GetAndDelete(key: try $0.key(1)), .value) }

    package var code: OperationCode { .kind(4, level: 1) }
    package var onlyRemoves: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .readWrite) }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let value = try rows.value(of: key)
        if value != nil { _ = try rows.remove(key) }
        return .value(value)
    }

    package func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    package func text(_ quoted: KeyQuoter) -> String { "GETDEL \(quoted(key))" }

    package var redisCommand: CommandText { "GETDEL \(key: key)" }
}

/// Valkey's `DELIFEQ`, which releases a lock only if the caller still holds it.
package struct DeleteIfEqual: WriteOperation {
    package var key: Key
    package var expected: Bytes

    package init(key: Key = [], expected: Bytes = []) {
        self.key = key
        self.expected = expected
    }

    package static let commands: [DataCommand] = .single(
        "delifeq", arity: 3, .fastRemoval, keys: .readsAndDeletes, .string, since: "9.0.0", "Deletes a key if its value is the given one."
    ) { .write(DeleteIfEqual(key: try $0.key(1), expected: $0.bytes(2)), .integer) }

    package var code: OperationCode { .kind(10) }
    package var onlyRemoves: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.string(&expected)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        .integer(try rows.value(of: key) == expected && rows.remove(key) ? 1 : 0)
    }

    /// A delete writes no key, so this event is used only if an earlier command of the same transaction wrote the key.
    package func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    package func text(_ quoted: KeyQuoter) -> String { "DELIFEQ \(quoted(key)) \(quoted(expected))" }

    package var redisCommand: CommandText { "DELIFEQ \(key: key) \(expected)" }
}

extension SetStrings: SlicedWrite {
    var items: [Pair] {
        get { pairs }
        set { pairs = newValue }
    }
    var workPerItem: Int { Work.lookUp + Work.write }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard onlyIfAbsent else { return try applyNextSlice(&progress, on: &rows, in: context) }
        let outcome: Outcome? = try applyNextSlice(&progress, on: &rows, in: context, of: SetStrings(pairs: pairs)) { slice, _, rows in
            try slice.outcomeIfConditionFails(by: rows)
        }
        return outcome == .done ? .set(isApplied: true, previous: nil) : outcome
    }
}
