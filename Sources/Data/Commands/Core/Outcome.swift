package import DecreeRESP
package import DecreeRows

/// The result of a command.
package enum Outcome: Hashable, Sendable {
    case done
    /// The result of `SET` and other all-or-nothing commands: whether the condition held, and the previous value if it was requested.
    case set(isApplied: Bool, previous: [UInt8]?)
    case value([UInt8]?)
    case values(StringList)
    case integer(Int64)
    case integers([Int64?])
    /// A page of a scan. `next` is 0 on the last page.
    case page(next: UInt64, keys: [[UInt8]])
    case type(String?)
    /// The outcome of each command of a transaction. Nil if a watched key has changed.
    case transaction([Outcome]?)
    case items([Outcome])
    /// The command was applied, and changed nothing.
    case failed(CommandFailure)

    /// The maximum size of the answer to one collection command. The command stops reading at this size, and fails.
    package static let bytesMax: Int = 64 << 20
    /// How far an answer may exceed `bytesMax` if it holds a value of the maximum length.
    package static let overshootBytesMax: Int = 128 << 10
    /// The maximum total size of a writing transaction's answers. Every replica stores them, in case the client retries.
    package static let transactionBytesMax: Int = 8 << 20

    package static func values(_ strings: [Bytes?]) -> Outcome { .values(StringList(strings)) }
}

/// Builds an answer, and tracks whether it has exceeded `Outcome.bytesMax`.
struct BoundedAnswer {
    private var strings: StringList.Builder
    private var byteCount = 0

    init(expecting count: Int = 0) { strings = StringList.Builder(expecting: count) }

    /// Returns how many bytes a value adds to an answer. It is capped, so that the longest value still fits along with its field or ID.
    static func byteCount(of valueBytes: Int) -> Int { min(valueBytes, Outcome.bytesMax - Outcome.overshootBytesMax) + 16 }

    var isTooLong: Bool { byteCount > Outcome.bytesMax }
    var count: Int { strings.count }
    var values: StringList { strings.list }
    var outcome: Outcome { isTooLong ? .failed(.answersTooLarge) : .values(values) }

    mutating func append(_ value: Bytes?) {
        byteCount += Self.byteCount(of: value?.count ?? 0)
        strings.append(value)
    }

    mutating func append(copying value: UnsafeRawBufferPointer) {
        byteCount += Self.byteCount(of: value.count)
        strings.append(copying: value)
    }

    /// Appends the field or member name that `subkey` contains.
    mutating func append(nameAt subkey: Bytes) { subkey.withUnsafeBytes { append(copying: MemberSubkey.member(inPlace: $0)) } }
}

/// The encoding of an outcome. It is sent to the client's node, and kept in the session's record in the table. Numbers are little-endian,
/// and counts are varints. An optional is 0, or its length + 1 and its bytes.
///
///     version u8: 1, kind u8, then by kind:
///     1  done     nothing
///     2  set      isApplied u8, previous value: optional
///     3  value    optional
///     4  values   count; each an optional
///     5  integer  i64
///     6  page     next u64, count of keys; each key: a count of bytes and the bytes
///     7  type     optional, UTF-8
///     8  failed   failure u8, as numbered in `CommandFailure`
///     9  integers count; each 0 u8 for nil, or 1 u8 and i64. This kind and the next need feature level 2
///     10 transaction  0 u8 if a watched key has changed; or 1 u8, count, and each outcome in this form
///     11 items    count, and each outcome in this form; four levels deep at most, and one more in a transaction
extension Outcome: ByteForm {
    package static let version: UInt8 = 1

    /// The approximate size in bytes, as counted toward memory limits. It is the same on every replica.
    package var byteCount: Int {
        switch self {
        case .done, .integer, .type, .failed, .set(_, nil), .value(nil): 16
        case .set(_, let bytes?), .value(let bytes?): 16 + bytes.count
        case .values(let values): 16 + 8 * values.count + values.stringByteCount
        case .integers(let numbers): 16 + 9 * numbers.count
        case .page(_, let keys): keys.reduce(16) { $0 + 8 + $1.count }
        case .transaction(let outcomes): outcomes?.reduce(16) { $0 + $1.byteCount } ?? 16
        case .items(let outcomes): outcomes.reduce(16) { $0 + $1.byteCount }
        }
    }

    package func write(to writer: inout ByteWriter) {
        writer.write(Self.version)
        writer.write(kind.rawValue)
        switch self {
        case .done: break
        case .set(let isApplied, let previous):
            writer.write(flag: isApplied)
            writer.write(optional: previous)
        case .value(let value): writer.write(optional: value)
        case .values(let values):
            writer.writeVarint(UInt64(values.count))
            values.forEachInPlace { writer.write(optionalView: $0) }
        case .integer(let number): writer.write(number)
        case .page(let next, let keys):
            writer.write(next)
            writer.write(list: keys)
        case .type(let name): writer.write(optional: name.map { [UInt8]($0.utf8) })
        case .failed(let failure): writer.write(failure.rawValue)
        case .integers(let numbers):
            writer.write(list: numbers) { writer, number in
                writer.write(flag: number != nil)
                if let number { writer.write(number) }
            }
        case .transaction(let outcomes):
            writer.write(flag: outcomes != nil)
            if let outcomes { writer.write(list: outcomes) { $1.write(to: &$0) } }
        case .items(let outcomes): writer.write(list: outcomes) { $1.write(to: &$0) }
        }
    }

    private static let depthMax = 5

    package init(from reader: inout ByteReader) throws(CodingError) { self = try Outcome(from: &reader, depth: 0) }

    private init(from reader: inout ByteReader, depth: Int) throws(CodingError) {
        let version = try reader.read(UInt8.self)
        guard version == Self.version else { throw .unknownVersion(version) }
        let number = try reader.read(UInt8.self)
        guard let kind = Kind(rawValue: number) else { throw .unknownKind(number) }
        switch kind {
        case .done: self = .done
        case .set: self = .set(isApplied: try reader.readFlag("whether a set was applied"), previous: try reader.readOptional())
        case .value: self = .value(try reader.readOptional())
        case .values: self = .values(try reader.readList { (reader) throws(CodingError) in try reader.readOptional() })
        case .integer: self = .integer(try reader.read())
        case .page: self = .page(next: try reader.read(), keys: try reader.readList())
        case .type:
            let bytes = try reader.readOptional()
            let name = bytes.flatMap { String(validating: $0, as: UTF8.self) }
            guard name != nil || bytes == nil else { throw .malformed("the name of a type") }
            self = .type(name)
        case .failed:
            let code = try reader.read(UInt8.self)
            guard let failure = CommandFailure(rawValue: code) else { throw .malformed("a failure (\(code))") }
            self = .failed(failure)
        case .integers:
            self = .integers(
                try reader.readList { (item) throws(CodingError) in try item.readFlag("an optional number") ? item.read() : nil })
        case .transaction:
            let isApplied = try reader.readFlag("whether a transaction was applied")
            self = .transaction(isApplied ? try Self.readNested(from: &reader, depth: depth) : nil)
        case .items: self = .items(try Self.readNested(from: &reader, depth: depth))
        }
    }

    private static func readNested(from reader: inout ByteReader, depth: Int) throws(CodingError) -> [Outcome] {
        // Limit the depth, so that a forged answer can't overflow the stack.
        guard depth < depthMax else { throw .malformed("answers in answers") }
        return try reader.readList { (reader) throws(CodingError) in
            let outcome = try Outcome(from: &reader, depth: depth + 1)
            // Reject a transaction within a transaction. `transaction(nil)` is allowed there, since it also represents a null array.
            if case .transaction(_?) = outcome { throw .malformed("a transaction in another one") }
            return outcome
        }
    }

    private enum Kind: UInt8 {
        case done = 1
        case set = 2
        case value = 3
        case values = 4
        case integer = 5
        case page = 6
        case type = 7
        case failed = 8
        case integers = 9
        case transaction = 10
        case items = 11
    }

    private var kind: Kind {
        switch self {
        case .done: .done
        case .set: .set
        case .value: .value
        case .values: .values
        case .integer: .integer
        case .page: .page
        case .type: .type
        case .failed: .failed
        case .integers: .integers
        case .transaction: .transaction
        case .items: .items
        }
    }
}
