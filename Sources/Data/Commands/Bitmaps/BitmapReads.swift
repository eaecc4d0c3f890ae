import DecreeRESP
import DecreeRows

/// Returns the numbers in bit fields. A `BITFIELD` without writes is also parsed to this.
struct ReadBits: ReadOperation {
    var key: Key = []
    var fields: [BitField] = []

    static let commands: [DataCommand] = .single(
        "getbit", arity: 3, .fastRead, keys: .reads, .bitmap, since: "2.2.0", "Returns a bit of a value."
    ) { .read(ReadBits(key: try $0.key(1), fields: [try BitField($0, bitAt: 2)]), .firstInteger) }

    var code: OperationCode { .kind(12) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.list(&fields, BitField()) { $1.operands(&$0) }
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        let value = try rows.string(of: key, reading: fields.count * BitField.byteCountMax) ?? .empty
        return .integers(fields.map { $0.number(in: value) })
    }
}

struct CountBits: ReadOperation {
    var key: Key = []
    var range = ValueRange()

    static let commands: [DataCommand] = .single(
        "bitcount", arity: -2, [.readonly], keys: .reads, .bitmap, since: "2.6.0", complexity: "O(N)",
        "Counts the bits of a value that are 1."
    ) {
        let key = try $0.key(1)
        guard $0.count <= 5 else { throw RequestError.syntax }
        return .read(CountBits(key: key, range: try ValueRange($0, from: 2)), .integer)
    }

    var code: OperationCode { .kind(10) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        range.operands(&coder)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        let value = try rows.string(of: key, reading: range.byteCountMax) ?? .empty
        guard !range.isReversed, let bits = range.bits(byteCount: value.count) else { return .integer(0) }
        return .integer(Int64(value.countOfOnes(in: bits)))
    }
}

/// Returns the position of the first bit with the given value, or -1 if there is none. The value counts as padded with zeros, unless the
/// range has an explicit end.
struct FindBit: ReadOperation {
    var key: Key = []
    var isOne: Bool = true
    var range = ValueRange()

    static let commands: [DataCommand] = .single(
        "bitpos", arity: -3, [.readonly], keys: .reads, .bitmap, since: "2.8.7", complexity: "O(N)",
        "Finds the first bit of a value that is 1, or 0."
    ) {
        let key = try $0.key(1)
        let bit = try $0.integer(2)
        guard 0...1 ~= bit else { throw RequestError("ERR The bit argument must be 1 or 0.") }
        guard $0.count < 6 || $0.count == 6 && ($0.isWord(5, "BIT") || $0.isWord(5, "BYTE")) else { throw RequestError.syntax }
        return .read(FindBit(key: key, isOne: bit == 1, range: try ValueRange($0, from: 3)), .integer)
    }

    var code: OperationCode { .kind(11) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        range.operands(&coder)
        coder.flag(&isOne)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let value = try rows.string(of: key, reading: range.byteCountMax) else { return .integer(isOne ? -1 : 0) }
        guard let bits = range.bits(byteCount: value.count) else { return .integer(-1) }
        if let position = value.firstBit(isOne, in: bits) { return .integer(Int64(position)) }
        return .integer(isOne || range.through != nil ? -1 : Int64(bits.upperBound))
    }
}
