import DecreeHashing

/// The metadata of a hash, set, sorted set, list or stream, stored in its key's row. Each element has a row of its own.
package struct Collection: Hashable, Sendable {
    /// The collection's data type. The numbers are part of the disk format.
    package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
        case hash = 1
        case set = 2
        case sortedSet = 3
        case list = 4
        case stream = 5

        /// Whether elements are looked up by name: a hash's fields, or a set's or sorted set's members.
        package var hasMembers: Bool { self == .hash || self == .set || self == .sortedSet }
    }

    package let kind: Kind
    /// The id by which the element rows refer to this collection. It is unique within the shard, and never reused.
    package var id: UInt64
    /// The number of elements as clients see it: a member of a sorted set counts once, although it has several rows.
    package var count: UInt64 = 0
    /// The sum of the checksums of all elements, so that the elements can be verified against the key's row.
    package var hash: UInt64 = 0
    /// Further metadata, which depends on `kind`: for example a list's end positions, or a stream's last ID.
    package var details: [UInt64] = []
    /// The insertion order of a small hash or set, encoded by `MemberOrder`. It needs feature level 4.
    package var order: Bytes?

    package init(kind: Kind, id: UInt64) {
        self.kind = kind
        self.id = id
    }

    /// A copy without `order`, whose checksum is added to `hash` instead. It identifies the collection as well as the original does, but is
    /// short, and every release can read it.
    package var summary: Collection {
        var summary = self
        if let order = summary.order.take() { summary.hash &+= Checksum.of(order) }
        return summary
    }
}

/// The type of a key's value: a string or a collection. The numbers are part of the disk format.
package enum KeyKind: UInt8, Hashable, Sendable, CaseIterable {
    case string = 0
    case hash = 1
    case set = 2
    case sortedSet = 3
    case list = 4
    case stream = 5

    package init(_ kind: Collection.Kind?) { self = kind.flatMap { KeyKind(rawValue: $0.rawValue) } ?? .string }

    /// The name that `TYPE` returns.
    package var name: String {
        switch self {
        case .string: "string"
        case .hash: "hash"
        case .set: "set"
        case .sortedSet: "zset"
        case .list: "list"
        case .stream: "stream"
        }
    }

    package init?(name: String) {
        guard let kind = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = kind
    }
}

/// The row's value is text, so that SQL can read it: `id`, `count`, `hash` and `details`, separated by spaces, then `order` in double
/// quotes. The SQL views replace the spaces with commas, and parse the result as JSON.
extension Collection {
    package var bytes: [UInt8] { bytes(followedBy: nil) }

    package func bytes(followedBy last: UInt8?) -> [UInt8] {
        [UInt8](numberCount: 3 + details.count, quoting: order, followedBy: last) {
            $0 == 0 ? id : $0 == 1 ? count : $0 == 2 ? hash : details[$0 - 3]
        }
    }

    /// Parses the text that `bytes` produces. Returns nil if it is malformed.
    package init?(kind: Kind, bytes: [UInt8]) {
        self.init(kind: kind, id: 0)
        // This runs for every command on a collection, so allocate `details` only if needed. Most collections have none.
        var index = 0
        let end: Int = bytes.forEachNumber { number in
            switch index {
            case 0: id = number
            case 1: count = number
            case 2: hash = number
            default:
                if index == 3 { details.reserveCapacity(4) }
                details.append(number)
            }
            index += 1
        }
        guard index >= 3 else { return nil }
        guard end < bytes.count else { return }
        guard end + 1 < bytes.count, bytes[end - 1] == UInt8(ascii: " "), bytes[end] == Bytes.quote, bytes.last == Bytes.quote else {
            return nil
        }
        order = bytes.withUnsafeBytes { Bytes(UnsafeRawBufferPointer(rebasing: $0[(end + 1)..<($0.count - 1)])) }
    }
}

/// Lists of numbers as decimal text, separated by spaces.
extension [UInt8] {
    fileprivate static var quote: UInt8 { UInt8(ascii: "\"") }

    package init(numbers: [UInt64]) { self.init(numberCount: numbers.count, quoting: nil, followedBy: nil) { numbers[$0] } }

    /// Formats the numbers. This runs for every write to a collection, so the text is built backwards on the stack, and allocated once.
    @inline(__always) init(numberCount: Int, quoting quoted: Bytes?, followedBy last: UInt8?, _ number: (Int) -> UInt64) {
        self = withUnsafeTemporaryAllocation(byteCount: 21 * numberCount + (quoted?.count ?? 0) + 4, alignment: 1) { text in
            var start = text.count
            func prepend(_ byte: UInt8) {
                start -= 1
                text[start] = byte
            }
            if let last { prepend(last) }
            if let quoted {
                prepend(Self.quote)
                start -= quoted.count
                let gap = UnsafeMutableRawBufferPointer(rebasing: text[start...])
                quoted.withUnsafeBytes { gap.copyMemory(from: $0) }
                prepend(Self.quote)
                prepend(UInt8(ascii: " "))
            }
            for index in (0..<numberCount).reversed() {
                var rest = number(index)
                while rest >= 100_000_000 {
                    start -= 8
                    text.storeBytes(of: EightDigits.text(of: rest % 100_000_000).littleEndian, toByteOffset: start, as: UInt64.self)
                    rest /= 100_000_000
                }
                repeat {
                    prepend(UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10))
                    rest /= 10
                } while rest > 0
                if index > 0 { prepend(UInt8(ascii: " ")) }
            }
            return [UInt8](UnsafeRawBufferPointer(rebasing: text[start...]))
        }
    }

    /// Passes each number to `body`. Returns the offset of the first byte that is neither a digit nor a space, or else `count`.
    @inline(__always) fileprivate func forEachNumber(_ body: (UInt64) -> Void) -> Int {
        var number: UInt64 = 0
        var offset = 0
        while offset < count {
            while let part = withUnsafeBytes({ EightDigits.number(in: $0, at: offset) }) {
                number = number &* 100_000_000 &+ part
                offset &+= 8
            }
            while offset < count, case let digit = self[offset] &- UInt8(ascii: "0"), digit < 10 {
                number = number &* 10 &+ UInt64(digit)
                offset &+= 1
            }
            guard offset < count else { break }
            guard self[offset] == UInt8(ascii: " ") else { return offset }
            body(exchange(&number, with: 0))
            offset &+= 1
        }
        body(number)
        return count
    }
}

extension [UInt64] {
    /// Parses numbers that are separated by spaces. Returns nil if the text has any other character.
    package init?(text: [UInt8]) {
        self = []
        reserveCapacity(8)
        guard text.forEachNumber({ append($0) }) == text.count else { return nil }
    }
}

/// A command was used on a key of another type (`WRONGTYPE`). It changed nothing.
package struct WrongKind: Error { package init() {} }
