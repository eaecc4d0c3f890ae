import DecreeRESP
package import DecreeRows

/// Adds to an integer, and returns the sum. A key that does not exist counts as 0.
package struct Increment: WriteOperation {
    package var key: Key
    package var amount: Int64

    package init(key: Key = [], by amount: Int64 = 1) {
        self.key = key
        self.amount = amount
    }

    package static let commands: [DataCommand] = [
        command("incr", arity: 2, "Increments the integer value of a key by one.") { Increment(key: try $0.key(1), by: 1) },
        command("decr", arity: 2, "Decrements the integer value of a key by one.") { Increment(key: try $0.key(1), by: -1) },
        command("incrby", arity: 3, "Increments the integer value of a key by a number.") {
            Increment(key: try $0.key(1), by: try $0.integer(2))
        },
        command("decrby", arity: 3, "Decrements a number from the integer value of a key.") {
            let amount = try $0.integer(2)
            guard amount != .min else { throw RequestError("ERR decrement would overflow") }
            return Increment(key: try $0.key(1), by: -amount)
        },
    ]

    private static func command(
        _ name: String, arity: Int, _ summary: String, parse: @escaping @Sendable (CommandRequest) throws -> Increment
    ) -> DataCommand {
        DataCommand(
            name, arity: arity, .fastWrite, keys: .readsAndUpdates, .string, since: "1.0.0",
            summary + " Uses 0 as initial value if the key doesn't exist."
        ) { .write(try parse($0), .integer) }
    }

    package var code: OperationCode { .kind(6, level: 1) }
    package var isBatchable: Bool { true }
    package var hasShortAnswer: Bool { true }
    package var inlineKey: Key? { key }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.number(&amount)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let number = try rows.value(of: key).map(\.asInteger) ?? 0 else { return .failed(.notAnInteger) }
        let (sum, overflows) = number.addingReportingOverflow(amount)
        guard !overflows else { return .failed(.overflow) }
        try rows.put(key, Bytes(String(sum).utf8), expiry: .unchanged, slot: context.slot)
        return .integer(sum)
    }

    package func events(for key: Key) -> [KeyEvent] { [.string("incrby")] }
    package func text(_ quoted: KeyQuoter) -> String { "INCRBY \(quoted(key)) \(amount)" }

    package var redisCommand: CommandText { amount == 1 ? "INCR \(key: key)" : "INCRBY \(key: key) \(amount)" }
}

/// Adds to a decimal number, and returns the sum. A key that does not exist counts as 0.
struct IncrementDecimal: WriteOperation {
    var key: Key = []
    /// The amount to add, as the text of a `DecimalNumber`.
    var amount: Bytes = []
    /// The maximum length of the result, from the cluster settings of the node that proposed the write (see `Append`).
    var resultBytesMax: UInt32 = .max

    static let commands: [DataCommand] = .single(
        "incrbyfloat", arity: 3, .fastWrite, keys: .readsAndUpdates, .string, since: "2.6.0",
        "Increments the decimal number of a key. Uses 0 as initial value if the key doesn't exist."
    ) {
        let key = try $0.key(1)
        let amount = $0.bytes(2)
        guard DecimalNumber(text: amount) != nil else { throw RequestError(.notADecimal) }
        return .write(IncrementDecimal(key: key, amount: amount, resultBytesMax: UInt32(clamping: $0.parser.valueBytesMax)), .value)
    }

    var code: OperationCode { .kind(12) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.number(&resultBytesMax)
        coder.string(&amount)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let number = try rows.value(of: key).map(DecimalNumber.init(text:)) ?? .zero, let amount = DecimalNumber(text: amount) else {
            return .failed(.notADecimal)
        }
        guard let sum = (number + amount)?.text else { return .failed(.notFinite) }
        guard sum.count <= min(context.valueBytesMax, Int(resultBytesMax)) else { return .failed(.valueTooLarge) }
        try rows.put(key, sum, expiry: .unchanged, slot: context.slot)
        return .value(sum)
    }

    func events(for key: Key) -> [KeyEvent] { [.string("incrbyfloat")] }
    func text(_ quoted: KeyQuoter) -> String { "INCRBYFLOAT \(quoted(key)) \(quoted(amount))" }

    var redisCommand: CommandText { "INCRBYFLOAT \(key: key) \(amount)" }
}

extension Bytes {
    /// The bytes parsed as an integer. Nil unless they are exactly the digits that Redis would write for it.
    var asInteger: Int64? { withUnsafeBytes { Int64(digits: $0) } }
}
