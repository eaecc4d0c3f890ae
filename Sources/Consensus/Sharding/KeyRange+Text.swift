/// The form of a range in the cluster file:
///
///     a*          every key that starts with `a`
///     from..to    from `from` (inclusive) to `to` (exclusive); either may be left out
///     *           every key
///
/// A byte that is not text, or that has a meaning here, is written `\xNN`.
extension KeyRange {
    package enum Problem: Error, Hashable, Sendable, CustomStringConvertible {
        case notARange(String)
        case wildcardNotAtEnd(String)
        case ambiguous(String)
        case empty(String)
        case badEscape(String)

        package var description: String {
            switch self {
            case .notARange(let text): "'\(text)' is no range of keys: write a prefix 'x*', a range 'from..to', or '*' for every key"
            case .wildcardNotAtEnd(let text): "'\(text)' has a * that is not at its end: write \\x2a for a literal one"
            case .ambiguous(let text): "'\(text)' can be read in two ways: write \\x2e for a literal dot beside '..'"
            case .empty(let text): "'\(text)' holds no key: what stands before '..' must sort before what stands after it"
            case .badEscape(let text): "'\(text)' has a \\ that does not begin an escape such as \\x2a"
            }
        }
    }

    package init(text: String) throws(Problem) {
        let bytes = Array(text.utf8)
        if let separatorIndex = Self.separatorIndex(in: bytes) {
            guard !bytes.contains(UInt8(ascii: "*")) else { throw .wildcardNotAtEnd(text) }
            try self.init(from: bytes[..<separatorIndex], to: bytes[(separatorIndex + 2)...], text: text)
        } else {
            guard let last = bytes.last, last == UInt8(ascii: "*") else { throw .notARange(text) }
            guard !bytes.dropLast().contains(UInt8(ascii: "*")) else { throw .wildcardNotAtEnd(text) }
            let prefix = try Self.unescaped(bytes.dropLast(), in: text)
            self.init(lower: prefix, upper: Self.successor(ofPrefix: prefix), text: text)
        }
    }

    private init(from: ArraySlice<UInt8>, to: ArraySlice<UInt8>, text: String) throws(Problem) {
        guard !from.isEmpty || !to.isEmpty else { throw .notARange(text) }
        guard to.first != UInt8(ascii: "."), Self.separatorIndex(in: Array(to)) == nil else { throw .ambiguous(text) }
        let lower = try Self.unescaped(from, in: text)
        let upper = try Self.unescaped(to, in: text)
        guard to.isEmpty || lower.lexicographicallyPrecedes(upper) else { throw .empty(text) }
        self.init(lower: lower, upper: to.isEmpty ? nil : upper, text: text)
    }

    /// Formats a range for the cluster file, as a prefix if possible.
    package static func text(from lower: [UInt8], to upper: [UInt8]?) -> String {
        upper == successor(ofPrefix: lower) ? escaped(lower) + "*" : escaped(lower) + ".." + escaped(upper ?? [])
    }

    /// The two ranges that result from a split at `key`, formatted to stand between single quotes in a cluster file.
    package func halves(at key: [UInt8]) -> (lower: String, upper: String) {
        func plain(_ bytes: [UInt8]) -> String {
            bytes.map { byte in
                let isPlain = 0x20...0x7E ~= byte && !"*.'\\".utf8.contains(byte)
                return isPlain ? String(Unicode.Scalar(byte)) : (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
            }.joined()
        }
        return (plain(lower) + ".." + plain(key), plain(key) + ".." + plain(upper ?? []))
    }

    private static func escaped(_ bytes: [UInt8]) -> String {
        var text = ""
        for scalar in String(decoding: bytes, as: UTF8.self).unicodeScalars {
            if scalar == "*" || scalar == "\\" {
                text += "\\x" + String(scalar.value, radix: 16)
            } else {
                text.unicodeScalars.append(scalar)
            }
        }
        return text
    }

    private static func separatorIndex(in bytes: [UInt8]) -> Int? {
        let dot = UInt8(ascii: ".")
        return bytes.indices.dropLast().first { bytes[$0] == dot && bytes[$0 + 1] == dot }
    }

    private static func unescaped(_ bytes: ArraySlice<UInt8>, in text: String) throws(Problem) -> [UInt8] {
        var result: [UInt8] = []
        var rest = bytes
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\") else {
                result.append(byte)
                continue
            }
            guard rest.popFirst() == UInt8(ascii: "x"), let high = rest.popFirst(), let low = rest.popFirst(),
                let number = UInt8(String(decoding: [high, low], as: UTF8.self), radix: 16), !"+-".utf8.contains(high)
            else { throw .badEscape(text) }
            result.append(number)
        }
        return result
    }
}
