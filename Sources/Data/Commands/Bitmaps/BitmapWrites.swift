import DecreeRESP
import DecreeRows

/// Carries out operations on bit fields in order, and returns their results. The value first grows to hold all fields that are written.
struct ChangeBits: WriteOperation {
    var key: Key = []
    var operations: [BitFieldOperation] = []

    static let commands: [DataCommand] = [
        DataCommand(
            "setbit", arity: 4, .slowWrite, keys: .readsAndUpdates, .bitmap, since: "2.2.0",
            "Sets a bit of a value, and returns the previous one. Creates the key if it doesn't exist."
        ) {
            let key = try $0.key(1)
            let field = try BitField($0, bitAt: 2)
            guard let bit = $0.arguments.integer(3), 0...1 ~= bit else { throw RequestError("ERR bit is not an integer or out of range") }
            let change = ChangeBits(key: key, operations: [BitFieldOperation(field: field, action: .set, number: bit)])
            return try change.command(for: $0, .firstInteger)
        },
        DataCommand(
            "bitfield", arity: -2, .slowWrite, keys: .one(.readWrite, .access, .update, .variable), .bitmap, since: "3.2.0",
            complexity: "O(1) for each subcommand", "Reads and writes numbers of any width within a value."
        ) { try parse($0, isReadOnly: false) },
        DataCommand(
            "bitfield_ro", arity: -2, .fastRead, keys: .reads, .bitmap, since: "6.0.0", complexity: "O(1) for each subcommand",
            "Reads numbers of any width within a value."
        ) { try parse($0, isReadOnly: true) },
    ]

    /// `BITFIELD key [GET type offset | [OVERFLOW WRAP | SAT | FAIL] SET type offset value | INCRBY type offset amount …]`
    private static func parse(_ request: CommandRequest, isReadOnly: Bool) throws(RequestError) -> ParsedCommand {
        var change = ChangeBits(key: try request.key(1))
        var options = request.options(from: 2)
        var overflow = BitFieldOperation.Overflow.wrap
        while options.hasMore {
            if options.take("OVERFLOW", operands: 1) {
                let next: BitFieldOperation.Overflow? = options.take(["WRAP": .wrap, "SAT": .saturate, "FAIL": .fail])
                guard let next else { throw RequestError("ERR Invalid OVERFLOW type specified") }
                overflow = next
            } else if options.take("GET", operands: 2) {
                change.operations.append(BitFieldOperation(field: try BitField(&options)))
            } else {
                let isSet = options.take("SET", operands: 3)
                guard isSet || options.take("INCRBY", operands: 3) else { throw .syntax }
                let field = try BitField(&options)
                let number = try options.integer()
                change.operations.append(BitFieldOperation(field: field, action: isSet ? .set : .add, number: number, overflow: overflow))
            }
        }
        guard change.byteCountNeeded > 0 else { return .read(ReadBits(key: change.key, fields: change.operations.map(\.field)), .integers) }
        guard !isReadOnly else { throw RequestError("ERR BITFIELD_RO only supports the GET subcommand") }
        return try change.command(for: request, .integers)
    }

    private func command(for request: CommandRequest, _ form: ReplyForm) throws(RequestError) -> ParsedCommand {
        guard byteCountNeeded <= request.parser.valueBytesMax else { throw RequestError(.valueTooLarge) }
        return .write(self, form)
    }

    /// The value length in bytes that the writes need; 0 if no operation writes.
    private var byteCountNeeded: Int { operations.lazy.map(\.byteCountNeeded).max() ?? 0 }

    var code: OperationCode { .kind(15) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.list(&operations, BitFieldOperation()) { $1.operands(&$0) }
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let length = byteCountNeeded
        guard length <= context.valueBytesMax else { return .failed(.valueTooLarge) }
        var value = try rows.string(of: key, reading: operations.count * BitField.byteCountMax) ?? .empty
        value.grow(to: length)
        let results = operations.map { $0.apply(to: &value) }
        if length > 0 { try rows.put(key, value, expiry: .unchanged, slot: context.slot) }
        return .integers(results)
    }

    func events(for key: Key) -> [KeyEvent] { [.string("setbit")] }

    func text(_ quoted: KeyQuoter) -> String {
        let rest = operations.count > 4 ? " … (\(operations.count) operations)" : ""
        return "BITFIELD \(quoted(key))\(operations.prefix(4).map(\.text).joined())\(rest)"
    }

    var redisCommand: CommandText {
        guard operations.count == 1, let only = operations.first, only.isSetBit else {
            return "BITFIELD \(key: key) \(each: operations, \.commandWords)"
        }
        return "SETBIT \(key: key) \(only.field.offset) \(only.number)"
    }
}

/// Sets `destination` to the combined values of `sources`, or deletes it if these are all empty. Returns the length of the result.
struct CombineBits: WriteOperation {
    var operation: BitwiseOperation = .and
    var destination: Key = []
    var sources: [Key] = []

    static let commands: [DataCommand] = .single(
        "bitop", arity: -4, .slowWrite, keys: .run(2, 2, [.overwrite, .update]) + .run(3, -1, [.readOnly, .access]), .bitmap,
        since: "2.6.0", complexity: "O(N)", "Combines values bit by bit, and stores the result."
    ) { request in
        var options = request.options(from: 1)
        let operation: BitwiseOperation? = options.take(["AND": .and, "OR": .or, "XOR": .xor, "NOT": .not])
        guard let operation else { throw RequestError.syntax }
        guard operation != .not || request.count == 4 else {
            throw RequestError("ERR BITOP NOT must be called with a single source key.")
        }
        let destination = try request.key(2)
        let sources = withoutRedundantSources(try request.keys(from: 3), for: operation)
        return .write(CombineBits(operation: operation, destination: destination, sources: sources), .integer)
    }

    /// Drops repeated sources that do not affect the result. Otherwise a short command could make every replica read a long value thousands
    /// of times.
    private static func withoutRedundantSources(_ sources: [Key], for operation: BitwiseOperation) -> [Key] {
        var counts: [Key: Int] = [:]
        for source in sources { counts[source, default: 0] += 1 }
        return sources.flatMap { source -> [Key] in
            guard let count = counts.removeValue(forKey: source) else { return [] }
            // An XOR source that occurs an even number of times cancels out. Keep two copies anyway, since its length may still lengthen
            // the result.
            return operation == .xor && count % 2 == 0 ? [source, source] : [source]
        }
    }

    var code: OperationCode { .kind(16) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        coder.rawRepresentable(&operation)
        coder.keys(&sources, .read)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var result: Bytes = []
        for (index, source) in sources.enumerated() {
            let value = try rows.value(of: source) ?? []
            if index == 0, operation != .not { result = value } else { operation.combine(value, into: &result) }
        }
        if result.isEmpty { _ = try rows.remove(destination) } else { try rows.put(destination, result, slot: context.slot) }
        return .integer(Int64(result.count))
    }

    func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    func text(_ quoted: KeyQuoter) -> String { "BITOP \("\(operation)".uppercased()) \(quoted(destination)) \(quoted(sources))" }

    var redisCommand: CommandText {
        let name: CommandText =
            switch operation {
            case .and: "AND"
            case .or: "OR"
            case .xor: "XOR"
            case .not: "NOT"
            }
        return "BITOP \(name) \(key: destination) \(keys: sources)"
    }
}
