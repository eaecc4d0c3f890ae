/// A pattern of `SCAN` and `KEYS`, by Redis's rules, over bytes. `*` matches any bytes, `?` any byte, `[a-z]` a class, and `[^a-z]` the
/// bytes outside it. `\` takes the next byte literally. A class without `]` extends to the end of the pattern.
///
/// Every token except `*` matches exactly one byte, so only the latest `*` needs backtracking. Matching takes at most pattern × key steps,
/// for any pattern.
package struct Glob: Hashable, Sendable {
    fileprivate enum Token: Hashable {
        case byte(UInt8)
        case anyByte
        /// A character class. It is indirect, so that the other tokens of a long pattern stay small.
        indirect case oneOf(ByteSet)
        case anyBytes
    }

    private let tokens: [Token]

    package init(_ pattern: [UInt8]) {
        var tokens: [Token] = []
        var rest = pattern[...]
        while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "*"): if tokens.last != .anyBytes { tokens.append(.anyBytes) }
            case UInt8(ascii: "?"): tokens.append(.anyByte)
            case UInt8(ascii: "["): tokens.append(.oneOf(Self.parseClass(from: &rest)))
            case UInt8(ascii: "\\"): tokens.append(.byte(rest.popFirst() ?? byte))
            default: tokens.append(.byte(byte))
            }
        }
        self.tokens = tokens
    }

    /// The bytes that every match begins with.
    package var literalPrefix: [UInt8] { Self.leadingLiterals(of: tokens) }
    /// The bytes that every match ends with, in reverse order.
    package var reversedLiteralSuffix: [UInt8] { Self.leadingLiterals(of: tokens.reversed()) }

    private static func leadingLiterals(of tokens: [Token]) -> [UInt8] {
        var start: [UInt8] = []
        while start.count < tokens.count, case .byte(let byte) = tokens[start.count] { start.append(byte) }
        return start
    }

    package func matches(_ key: [UInt8]) -> Bool {
        var token = 0
        var position = 0
        // Where to backtrack: the token after the latest `*`, and the end of the bytes that this `*` matches.
        var retry: (token: Int, position: Int)?
        while position < key.count {
            if token < tokens.count, tokens[token] == .anyBytes {
                token += 1
                retry = (token, position)
            } else if token < tokens.count, tokens[token].matches(key[position]) {
                token += 1
                position += 1
            } else if let (tokenAfter, taken) = retry {
                retry = (tokenAfter, taken + 1)
                token = tokenAfter
                position = taken + 1
            } else {
                return false
            }
        }
        return tokens[token...].allSatisfy { $0 == .anyBytes }
    }

    /// Parses a character class whose `[` is already consumed, up to and including its `]`.
    private static func parseClass(from rest: inout ArraySlice<UInt8>) -> ByteSet {
        var members = ByteSet()
        let isNegated = rest.first == UInt8(ascii: "^")
        if isNegated { rest.removeFirst() }
        while let byte = rest.popFirst(), byte != UInt8(ascii: "]") {
            if byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() {
                members.insert(escaped...escaped)
            } else if rest.count >= 2, rest.first == UInt8(ascii: "-") {
                let end = rest[rest.startIndex + 1]
                rest = rest.dropFirst(2)
                members.insert(min(byte, end)...max(byte, end))
            } else {
                members.insert(byte...byte)
            }
        }
        return isNegated ? members.inverted : members
    }
}

extension Glob.Token {
    fileprivate func matches(_ byte: UInt8) -> Bool {
        switch self {
        case .byte(let wanted): wanted == byte
        case .anyByte: true
        case .oneOf(let members): members.contains(byte)
        case .anyBytes: false
        }
    }
}

private struct ByteSet: Hashable {
    private var bitmap = SIMD4<UInt64>()

    mutating func insert(_ range: ClosedRange<UInt8>) {
        for byte in range { bitmap[Int(byte >> 6)] |= 1 << UInt64(byte & 63) }
    }

    func contains(_ byte: UInt8) -> Bool { bitmap[Int(byte >> 6)] >> UInt64(byte & 63) & 1 == 1 }

    var inverted: ByteSet {
        var others = self
        others.bitmap = ~bitmap
        return others
    }
}
