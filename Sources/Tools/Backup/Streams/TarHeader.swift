/// The block before each member of a tar archive: POSIX ustar, with GNU's binary form for sizes of 8 GiB and more.
package struct TarHeader: Hashable, Sendable {
    package enum Kind: Unicode.Scalar, Sendable {
        case file = "0"
        case directory = "5"
        /// GNU: the contents are the name of the next member.
        case longName = "L"
        /// pax: the contents are attributes of the next member.
        case attributes = "x"
        case globalAttributes = "g"
    }

    static let blockBytes: Int = 512

    private static let nameField: Range<Int> = 0..<100
    private static let modeField: Range<Int> = 100..<108
    private static let userField: Range<Int> = 108..<116
    private static let groupField: Range<Int> = 116..<124
    private static let sizeField: Range<Int> = 124..<136
    private static let timeField: Range<Int> = 136..<148
    private static let checksumField: Range<Int> = 148..<156
    private static let kindIndex: Int = 156
    private static let magicField: Range<Int> = 257..<265
    private static let prefixField: Range<Int> = 345..<500
    private static let magic: [UInt8] = Array("ustar\u{0}00".utf8)
    private static let base256Prefix: [UInt8] = [0x80, 0, 0, 0]

    package var name: String
    package var byteCount: UInt64
    /// The member's type. Nil for an unsupported one, such as a link or a device.
    package let kind: Kind?

    /// Creates the header of a regular file. `name` must have at most 100 bytes.
    package init(file name: String, byteCount: UInt64) {
        self.name = name
        self.byteCount = byteCount
        kind = .file
    }

    package init?(_ block: [UInt8]) {
        guard block.count == Self.blockBytes, Self.number(block[Self.checksumField]) == Self.checksum(block),
            let size = Self.number(block[Self.sizeField])
        else { return nil }
        let prefix = block[Self.magicField].elementsEqual(Self.magic) ? Self.text(block[Self.prefixField]) : ""
        name = (prefix.isEmpty ? "" : prefix + "/") + Self.text(block[Self.nameField])
        byteCount = size
        kind = block[Self.kindIndex] == 0 ? .file : Kind(rawValue: Unicode.Scalar(block[Self.kindIndex]))
    }

    /// The number of zero bytes that pad the member's contents to a whole block.
    var paddingBytes: Int { Int((0 &- byteCount) % UInt64(Self.blockBytes)) }

    package func fileBlock(mode: UInt64, modifiedAt seconds: UInt64) -> [UInt8] {
        var block: [UInt8] = Array(repeating: 0, count: Self.blockBytes)
        func put(_ bytes: [UInt8], _ field: Range<Int>) { for (index, byte) in zip(field, bytes) { block[index] = byte } }
        func put(number: UInt64, _ field: Range<Int>) {
            let digits = Array(String(number, radix: 8).utf8)
            guard digits.count < field.count else {
                return put(Self.base256Prefix + withUnsafeBytes(of: number.bigEndian) { Array($0) }, field)
            }
            put(Array(repeating: UInt8(ascii: "0"), count: field.count - 1 - digits.count) + digits, field)
        }
        put(Array(name.utf8), Self.nameField)
        put(number: mode, Self.modeField)
        put(number: 0, Self.userField)
        put(number: 0, Self.groupField)
        put(number: byteCount, Self.sizeField)
        put(number: seconds, Self.timeField)
        block[Self.kindIndex] = UInt8(ascii: Kind.file.rawValue)
        put(Self.magic, Self.magicField)
        put(number: Self.checksum(block), Self.checksumField)
        return block
    }

    package static func text(_ field: ArraySlice<UInt8>) -> String { String(decoding: field.prefix { $0 != 0 }, as: UTF8.self) }

    private static func number(_ field: ArraySlice<UInt8>) -> UInt64? {
        guard field.starts(with: base256Prefix) else { return UInt64(text(field).filter { $0 != " " }, radix: 8) }
        return field.dropFirst(base256Prefix.count).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    }

    private static func checksum(_ block: [UInt8]) -> UInt64 {
        block.indices.reduce(UInt64(0)) { $0 + UInt64(checksumField.contains($1) ? UInt8(ascii: " ") : block[$1]) }
    }
}
