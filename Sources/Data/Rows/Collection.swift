import DecreeHashing

/// What a key's row says of a hash, set, sorted set, list or stream. Each element has a row of its own.
package struct Collection: Hashable, Sendable {
    /// The numbers are part of the disk format.
    package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
        case hash = 1
        case set = 2
        case sortedSet = 3
        case list = 4
        case stream = 5

        /// Elements that are found by their own bytes.
        package var hasMembers: Bool { self == .hash || self == .set || self == .sortedSet }
    }

    package let kind: Kind
    /// Names the elements. No other collection of the shard ever has the same number.
    package var id: UInt64
    /// As clients count: a member of a sorted set counts once, though it has several rows.
    package var count: UInt64 = 0
    /// The sum of the checksums of all elements. So the row of the key says which elements there have to be.
    package var hash: UInt64 = 0
    /// Further numbers, by kind.
    package var details: [UInt64] = []
    /// The order of a small hash or set, as text (`MemberOrder`). It needs feature level 4.
    package var order: Bytes?

    package init(kind: Kind, id: UInt64) {
        self.kind = kind
        self.id = id
    }

    /// The same with the order counted into `hash`. It identifies the collection as well, is short, and every release can read it.
    package var summary: Collection {
        var summary: Collection = self
        if let order = summary.order.take() { summary.hash &+= Checksum.of(order) }
        return summary
    }
}

/// What a key can have: a string or a collection. The numbers are those of the file.
package enum KeyKind: UInt8, Hashable, Sendable, CaseIterable {
    case string = 0
    case hash = 1
    case set = 2
    case sortedSet = 3
    case list = 4
    case stream = 5

    package init(_ kind: Collection.Kind?) { self = kind.flatMap { KeyKind(rawValue: $0.rawValue) } ?? .string }

    /// As `TYPE` says it.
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

/// The row's value is text, so that SQL can read it: the numbers above in their order, with spaces between them. `order` follows in double
/// quotes. The views put commas for the spaces, and read the result as JSON.
extension Collection {
    package var bytes: [UInt8] { bytes(followedBy: nil) }

    package func bytes(followedBy last: UInt8?) -> [UInt8] {
        [UInt8](numberCount: 3 + details.count, quoting: order, followedBy: last) {
            $0 == 0 ? id : $0 == 1 ? count : $0 == 2 ? hash : details[$0 - 3]
        }
    }

    /// Nil for what `bytes` never returns.
    package init?(kind: Kind, bytes: [UInt8]) {
        self.init(kind: kind, id: 0)
        // Each command on a collection comes here, and most collections need no array of details.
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

/// Numbers as text, with a space between two.
extension [UInt8] {
    fileprivate static var quote: UInt8 { UInt8(ascii: "\"") }

    package init(numbers: [UInt64]) { self.init(numberCount: numbers.count, quoting: nil, followedBy: nil) { numbers[$0] } }

    /// Each write to a collection comes here. So the text is written on the stack, from its end, and allocated once.
    @inline(__always) init(numberCount: Int, quoting quoted: Bytes?, followedBy last: UInt8?, _ number: (Int) -> UInt64) {
        self = withUnsafeTemporaryAllocation(byteCount: 21 * numberCount + (quoted?.count ?? 0) + 4, alignment: 1) { text in
            var start: Int = text.count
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
                var rest: UInt64 = number(index)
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

    /// Returns the offset of the first byte that is neither a digit nor a space, or `count`.
    @inline(__always) fileprivate func forEachNumber(_ body: (UInt64) -> Void) -> Int {
        var number: UInt64 = 0
        var offset: Int = 0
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
    /// Nil for what is no such text.
    package init?(text: [UInt8]) {
        self = []
        reserveCapacity(8)
        guard text.forEachNumber({ append($0) }) == text.count else { return nil }
    }
}

/// A command for one kind of value met another one. It has changed nothing.
package struct WrongKind: Error { package init() {} }
