/// Formats keys for error messages, on one line and with a limited length.
package enum KeyText {
    private static let bytesShownMax = 64

    /// Parses the text between the quotes of `quoted`, or of a `redis-cli` argument. Returns nil if it has an invalid escape.
    package static func unescaped(_ text: String) -> [UInt8]? {
        var rest = Array(text.utf8)[...]
        var key: [UInt8] = []
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\") else {
                key.append(byte)
                continue
            }
            switch rest.popFirst().map(Unicode.Scalar.init) {
            case "n"?: key.append(10)
            case "r"?: key.append(13)
            case "t"?: key.append(9)
            case let mark? where mark == "\\" || mark == "\"": key.append(UInt8(mark.value))
            case "x"?:
                let digits = rest.prefix(2).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
                guard digits.count == 2 else { return nil }
                key.append(UInt8(16 * digits[0] + digits[1]))
                rest = rest.dropFirst(2)
            default: return nil
            }
        }
        return key
    }

    /// The key in single quotes. Bytes that are not printable ASCII are shown as `\xNN`, and long keys are truncated.
    package static func quoted(_ key: [UInt8]) -> String {
        var text = "'"
        for byte in key.prefix(bytesShownMax) {
            if 0x20...0x7E ~= byte, byte != UInt8(ascii: "\\") {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                let digits = String(byte, radix: 16)
                text += "\\x" + (digits.count == 1 ? "0" : "") + digits
            }
        }
        return text + (key.count > bytesShownMax ? "'… (\(key.count) bytes)" : "'")
    }
}
