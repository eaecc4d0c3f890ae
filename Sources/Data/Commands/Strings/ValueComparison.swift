import DecreeHashing
import DecreeRESP
import DecreeRows

/// A condition on a string's value, for `SET` and `DELEX`. `IFEQ` is not included: it has its own operations at a lower feature level.
struct ValueComparison: Equatable {
    /// How the value is compared. The raw values are part of the log format.
    enum Kind: UInt8 {
        case differs = 0
        case digestEquals = 1
        case digestDiffers = 2
    }

    var kind: Kind = .differs
    /// A value, or a digest in lower case.
    var operand: Bytes = []

    mutating func operands(_ coder: inout OperandCoder) {
        coder.rawRepresentable(&kind)
        coder.string(&operand)
    }

    /// Whether the condition holds for `value`. Nil means a missing key, which differs from every value.
    func holds(for value: Bytes?) -> Bool {
        switch kind {
        case .differs: value != operand
        case .digestEquals: value.map(GetDigest.digest) == operand
        case .digestDiffers: value.map(GetDigest.digest) != operand
        }
    }

    var commandWords: CommandText {
        switch kind {
        case .differs: "IFNE \(operand)"
        case .digestEquals: "IFDEQ \(operand)"
        case .digestDiffers: "IFDNE \(operand)"
        }
    }
}

extension ValueComparison {
    /// `IFNE value | IFDEQ digest | IFDNE digest`. Nil if something else comes next.
    init?(parsing options: inout CommandOptions) throws(RequestError) {
        guard let kind: Kind = options.take(["IFNE": .differs, "IFDEQ": .digestEquals, "IFDNE": .digestDiffers]) else { return nil }
        self.init(kind: kind, operand: try options.value())
        guard kind != .differs else { return }
        guard operand.count == GetDigest.digitCount else { throw RequestError("ERR must be exactly 16 hexadecimal characters") }
        operand = operand.map { (UInt8(ascii: "A")...UInt8(ascii: "F")).contains($0) ? $0 + 32 : $0 }
    }
}

/// Returns a value's hash, with which a client can later compare the value without sending it.
struct GetDigest: ReadOperation {
    var key: Key = []

    fileprivate static let digitCount: Int = 16

    static let commands: [DataCommand] = .single(
        "digest", arity: 2, .fastRead, keys: .reads, .string, since: "8.4.0", complexity: "O(N)", "Returns the XXH3 hash of a value."
    ) { .read(GetDigest(key: try $0.key(1)), .value) }

    var code: OperationCode { .collection(146, level: 4) }
    var hasShortAnswer: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .value(try rows.value(of: key).map(Self.digest))
    }

    fileprivate static func digest(of value: Bytes) -> Bytes {
        let digits = Bytes(String(XXH3.of(value), radix: 16).utf8)
        return Bytes(repeating: UInt8(ascii: "0"), count: digitCount - digits.count) + digits
    }
}

/// A `SET` that depends on a `ValueComparison`.
struct CompareAndSet: WriteOperation {
    var key: Key = []
    var value: Bytes = []
    var comparison = ValueComparison()
    var returnsPrevious: Bool = false
    var timeToLive: TimeToLive = .unlimited

    var code: OperationCode { .collection(144, level: 4) }

    private var unconditionalSet: SetString { SetString(key: key, value: value, timeToLive: timeToLive) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, returnsPrevious ? .readWrite : .write)
        coder.string(&value)
        comparison.operands(&coder)
        coder.flag(&returnsPrevious)
        coder.timeToLive(&timeToLive)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let previous = try rows.value(of: key)
        let holds = comparison.holds(for: previous)
        if holds { _ = try unconditionalSet.apply(to: &rows, in: context) }
        return .set(isApplied: holds, previous: returnsPrevious ? previous : nil)
    }

    func events(for key: Key) -> [KeyEvent] { unconditionalSet.events(for: key) }
    func events(forRemoved key: Key) -> [KeyEvent] { unconditionalSet.events(forRemoved: key) }

    var redisCommand: CommandText {
        "SET \(key: key) \(value) \(comparison.commandWords) \("GET", if: returnsPrevious) \(timeToLive.commandWords())"
    }
}

/// Deletes a string if a `ValueComparison` holds. Returns 1 if it did.
struct CompareAndDelete: WriteOperation {
    var key: Key = []
    var comparison = ValueComparison()

    static let commands: [DataCommand] = .single(
        "delex", arity: -2, .fastRemoval, keys: .deletesFromKey, .string, since: "8.4.0", "Deletes a key if its value meets a condition."
    ) { try parse($0) }

    private static let form = ReplyForm.integer.withErrorText(
        .wrongKind, as: "ERR Key should be of string type if conditions are specified")

    /// `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        let key = try request.key(1)
        if request.count == 2 { return .write(DeleteKeys(keys: [key]), .integer) }
        guard request.count == 4 else { throw .wrongArity(request.name) }
        if request.isWord(2, "IFEQ") { return .write(DeleteIfEqual(key: key, expected: request.bytes(3)), form) }
        var options = request.options(from: 2)
        guard let comparison = try ValueComparison(parsing: &options) else {
            throw RequestError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        }
        return .write(CompareAndDelete(key: key, comparison: comparison), form)
    }

    var code: OperationCode { .collection(145, level: 4) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        comparison.operands(&coder)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard let value: Bytes = try rows.value(of: key), comparison.holds(for: value) else { return .integer(0) }
        return .integer(try rows.remove(key) ? 1 : 0)
    }

    /// A delete writes no key, so this event is used only if an earlier command of the same transaction wrote the key.
    func events(for key: Key) -> [KeyEvent] { [.string("set")] }
    func events(forRemoved key: Key) -> [KeyEvent] { [.del] }

    var redisCommand: CommandText { "DELEX \(key: key) \(comparison.commandWords)" }
}
