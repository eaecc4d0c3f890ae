import KeyValue

/// A value in the form of `DUMP` and `RESTORE`: its type, what Redis writes for it into its database files, the version of that form (u16), and a
/// checksum over all of it (u64), little-endian.
enum DumpedValue {
    private static let footerByteCount = 10

    static func bytes(_ contents: KeyContents) -> [UInt8] {
        let type = DumpedType(contents)
        var writer = DumpWriter()
        writer.write(byte: type.rawValue)
        writer.write(contents, as: type)
        writer.write(type.version)
        writer.write(checksum(writer.bytes[...]))
        return writer.bytes
    }

    /// `valueBytesMax` bounds each value. `commandBytesMax` bounds all of them together, also those that a few bytes describe.
    static func contents(_ bytes: [UInt8], valueBytesMax: Int, commandBytesMax: Int) throws(RequestError) -> KeyContents {
        guard bytes.count > footerByteCount else { throw damaged }
        // Each byte may become an element, and an element takes much more memory than a byte.
        guard bytes.count <= 2 * commandBytesMax else {
            throw RequestError("ERR a payload of \(bytes.count) bytes is more than a write of \(commandBytesMax) bytes can hold")
        }
        let stored = bytes.suffix(8).reversed().reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
        // Redis writes 0 where checksums are switched off.
        guard stored == 0 || stored == checksum(bytes.dropLast(8)) else { throw damaged }
        guard let type = DumpedType(rawValue: bytes[0]) else {
            throw RequestError("ERR the payload has a kind of value that can't be restored here: Redis's type \(bytes[0])")
        }
        var reader = DumpReader(bytes.dropFirst().dropLast(footerByteCount), room: commandBytesMax)
        let contents = try reader.contents(type)
        guard reader.isAtEnd else { throw .badFormat }
        let items: [[UInt8]]
        switch contents {
        case .string(let value): items = [value]
        case .collection(let kind, _, let all):
            guard kind == .stream || !all.isEmpty else { throw .badFormat }
            items = all
        }
        if let long = items.first(where: { $0.count > valueBytesMax }) {
            throw RequestError("ERR value of \(long.count) bytes is over the limit of \(valueBytesMax) (value-bytes)")
        }
        return contents
    }

    private static var damaged: RequestError { RequestError("ERR DUMP payload version or checksum are wrong") }

    /// The CRC-64 with the polynomial of Jones.
    static func checksum(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        bytes.reduce(0) { table[Int(UInt8(truncatingIfNeeded: $0) ^ $1)] ^ $0 >> 8 }
    }

    private static let table = (0..<256 as Range<UInt64>).map { index in
        (0..<8).reduce(index) { sum, _ in sum & 1 == 1 ? sum >> 1 ^ 0x95AC_9329_AC4B_C9B5 : sum >> 1 }
    }
}

/// How Redis has written a value. It has several forms for each kind: small collections are packed into a single string, and newer versions know more.
enum DumpedType: UInt8 {
    case string = 0
    case list = 1
    case set = 2
    /// With scores as text.
    case oldSortedSet = 3
    case hash = 4
    case sortedSet = 5
    case ziplistList = 10
    case numberSet = 11
    case ziplistSortedSet = 12
    case ziplistHash = 13
    case ziplistsList = 14
    case oldStream = 15
    case packedHash = 16
    case packedSortedSet = 17
    case packedList = 18
    case stream = 19
    case packedSet = 20
    /// With the time at which each consumer got something.
    case newStream = 21
    /// With the times at which fields expire.
    case hashWithTimes = 24
    case packedHashWithTimes = 25

    /// What is written here: the form that the oldest versions read.
    init(_ contents: KeyContents) {
        self =
            switch contents {
            case .string: .string
            case .collection(.hash, let times, _): times.contains { $0 > 0 } ? .hashWithTimes : .hash
            case .collection(.set, _, _): .set
            case .collection(.sortedSet, _, _): .sortedSet
            case .collection(.list, _, _): .list
            case .collection(.stream, _, _): .stream
            }
    }

    /// Redis refuses versions that are newer than its own. These came with Redis 2.6, 4.0, 7.0 and 7.4.
    var version: UInt16 {
        switch self {
        case .sortedSet: 8
        case .stream: 10
        case .hashWithTimes: 12
        default: 6
        }
    }
}

extension RequestError {
    /// For what no Redis writes.
    static let badFormat = RequestError("ERR Bad data format")
}
