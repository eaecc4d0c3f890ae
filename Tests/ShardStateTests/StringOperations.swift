import DecreeCommands
import DecreeRows
import DecreeShardState

// These operations on strings are built from their byte forms, so that tests can also use operands that no request has.

struct Span {
    enum Unit { case bytes, bits }

    static let whole = Span(from: 0, through: nil)

    let from: Int64
    let through: Int64?
    var unit: Unit = .bytes

    func write(to writer: inout ByteWriter) {
        writer.write((unit == .bits ? 1 : 0) | (through == nil ? 0 : 2) as UInt8)
        writer.write(from)
        if let through { writer.write(through) }
    }
}

struct Field {
    let offset: UInt32
    let width: UInt8
    let isSigned: Bool

    func write(to writer: inout ByteWriter) {
        writer.write(offset)
        writer.write(width | (isSigned ? 0x80 : 0))
    }
}

struct FieldOperation {
    enum Overflow: UInt8 { case wrap, saturate, fail }

    enum Action {
        case get
        case set(Int64, Overflow)
        case add(Int64, Overflow)
    }

    let field: Field
    let action: Action

    init(_ field: Field, _ action: Action) { (self.field, self.action) = (field, action) }

    var writes: Bool { if case .get = action { false } else { true } }

    func write(to writer: inout ByteWriter) {
        let (head, number): (UInt8, Int64?) =
            switch action {
            case .get: (0, nil)
            case .set(let number, let overflow): (1 | overflow.rawValue << 4, number)
            case .add(let number, let overflow): (2 | overflow.rawValue << 4, number)
            }
        writer.write(head)
        field.write(to: &writer)
        if let number { writer.write(number) }
    }
}

enum Bitwise: UInt8 {
    case and = 1
    case or, xor, not
}

enum SubsequenceAnswer {
    case text, length
    case matches(lengthMin: Int64)
}

extension Mutation {
    private static func decoded(kind: UInt8, _ key: Key, _ operands: (inout ByteWriter) -> Void) -> Mutation {
        var writer = ByteWriter()
        operands(&writer)
        guard let blank = Catalog.write(kind, isCollection: false) else { preconditionFailure("a write of kind \(kind)") }
        do {
            return try ByteReader.reading(writer.bytes) { (reader) throws(CodingError) in
                .write(try blank.operation.decodedRest(from: &reader, key: key))
            }
        } catch { preconditionFailure("valid operands for a write of kind \(kind): \(error)") }
    }

    static func incrementDecimal(key: Key, by amount: Bytes, resultBytesMax: UInt32 = .max) -> Mutation {
        decoded(kind: 12, key) {
            $0.write(resultBytesMax)
            $0.write(counted: amount)
        }
    }

    static func setRange(key: Key, offset: UInt32, value: Bytes) -> Mutation {
        decoded(kind: 14, key) {
            $0.write(offset)
            $0.write(counted: value)
        }
    }

    static func changeBits(key: Key, operations: [FieldOperation]) -> Mutation {
        decoded(kind: 15, key) { writer in
            writer.writeVarint(UInt64(operations.count))
            for operation in operations { operation.write(to: &writer) }
        }
    }

    static func combineBits(_ operation: Bitwise, destination: Key, sources: [Key]) -> Mutation {
        decoded(kind: 16, destination) {
            $0.write(operation.rawValue)
            $0.write(list: sources)
        }
    }

    static func getAndExpire(key: Key, _ timeToLive: TimeToLive) -> Mutation {
        let (form, amount): (UInt8, Int64?) =
            switch timeToLive {
            case .unlimited: (0, nil)
            case .unchanged: (1, nil)
            case .milliseconds(let span): (2, span)
            case .until(let instant): (3, instant)
            }
        return decoded(kind: 21, key) {
            $0.write(form)
            if let amount { $0.write(amount) }
        }
    }
}

extension Query {
    static func encoded(kind: UInt8, _ key: Key, _ operands: (inout ByteWriter) -> Void) -> Bytes {
        var writer = ByteWriter()
        writer.write(raw: [version, kind])
        writer.write(counted: key)
        operands(&writer)
        return writer.bytes
    }

    private static func decoded(kind: UInt8, _ key: Key, _ operands: (inout ByteWriter) -> Void = { _ in }) -> Query {
        do { return try Query(bytes: encoded(kind: kind, key, operands)) } catch {
            preconditionFailure("valid operands for a read of kind \(kind): \(error)")
        }
    }

    static func length(key: Key) -> Query { decoded(kind: 4, key) }
    static func type(key: Key) -> Query { decoded(kind: 5, key) }
    static func range(key: Key, _ span: Span) -> Query { decoded(kind: 9, key, span.write) }
    static func countBits(key: Key, _ span: Span) -> Query { decoded(kind: 10, key, span.write) }

    static func findBit(key: Key, isOne: Bool, _ span: Span) -> Query {
        decoded(kind: 11, key) {
            span.write(to: &$0)
            $0.write(isOne ? 1 : 0 as UInt8)
        }
    }

    static func readBits(key: Key, fields: [Field]) -> Query {
        decoded(kind: 12, key) { writer in
            writer.writeVarint(UInt64(fields.count))
            for field in fields { field.write(to: &writer) }
        }
    }

    static func commonSubsequence(key: Key, other: Key, answer: SubsequenceAnswer) -> Query {
        decoded(kind: 13, key) {
            $0.write(counted: other)
            switch answer {
            case .text: $0.write(0 as UInt8)
            case .length: $0.write(1 as UInt8)
            case .matches(let lengthMin):
                $0.write(2 as UInt8)
                $0.write(lengthMin)
            }
        }
    }
}
