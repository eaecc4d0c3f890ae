package import DecreeRows

/// Builds Redis commands for display, in the syntax that `redis-cli` reads. In a literal, spaces separate words and `;` separates commands.
/// An interpolation adds whole words.
package struct CommandText: ExpressibleByStringInterpolation, StringInterpolationProtocol {
    package typealias StringLiteralType = String
    package typealias StringInterpolation = CommandText

    /// The words of all commands, in order. A nil element marks the end of a command.
    private var words: [Bytes?] = []

    package static let bytesMax: Int = 4_000
    package static let truncationMarker: String = "# cut: "

    /// The empty text, for a write that has no equivalent Redis command.
    static var unavailable: CommandText { "" }

    package init(literalCapacity: Int, interpolationCount: Int) {}
    package init(stringInterpolation: CommandText) { self = stringInterpolation }
    package init(stringLiteral: String) { appendLiteral(stringLiteral) }

    package var requests: [[Bytes]] { words.split(separator: nil).map { request in request.compactMap { $0 } } }

    /// The commands, one per line; nil if there are none. Text over `bytesMax` is truncated to one line that begins with
    /// `truncationMarker`, so that no part of it can be run.
    package var lines: String? {
        var text: Bytes = []
        for request in requests {
            for (index, word) in request.enumerated() {
                if !text.isEmpty { text.append(UInt8(ascii: index == 0 ? "\n" : " ")) }
                Self.quote(word.prefix(Self.bytesMax), into: &text)
                guard text.count > Self.bytesMax else { continue }
                let parts = text.prefix(Self.bytesMax).split(separator: UInt8(ascii: "\n"))
                return Self.truncationMarker + parts.map { String(decoding: $0, as: UTF8.self) }.joined(separator: "; ")
            }
        }
        return text.isEmpty ? nil : String(decoding: text, as: UTF8.self)
    }

    private static func quote(_ word: ArraySlice<UInt8>, into text: inout Bytes) {
        let quote = UInt8(ascii: "\"")
        let backslash = UInt8(ascii: "\\")
        func isPlain(_ byte: UInt8) -> Bool { byte > 0x20 && byte < 0x7F && byte != quote && byte != backslash }
        if !word.isEmpty, word.allSatisfy(isPlain), !word.contains(UInt8(ascii: "'")) { return text.append(contentsOf: word) }
        text.append(quote)
        for byte in word {
            switch byte {
            case quote, backslash: text.append(contentsOf: [backslash, byte])
            case UInt8(ascii: "\n"): text.append(contentsOf: "\\n".utf8)
            case UInt8(ascii: "\r"): text.append(contentsOf: "\\r".utf8)
            case UInt8(ascii: "\t"): text.append(contentsOf: "\\t".utf8)
            case 0x20..<0x7F: text.append(byte)
            default: text.append(contentsOf: "\\x\(byte < 16 ? "0" : "")\(String(byte, radix: 16))".utf8)
            }
        }
        text.append(quote)
    }

    // MARK: Interpolation

    package mutating func appendLiteral(_ literal: String) {
        for word in literal.utf8.split(separator: UInt8(ascii: " ")) { words.append(word.elementsEqual(";".utf8) ? nil : Bytes(word)) }
    }

    package mutating func appendInterpolation(_ word: Bytes) { words.append(word) }
    mutating func appendInterpolation(_ all: [Bytes]) { for word in all { words.append(word) } }
    mutating func appendInterpolation(_ number: some BinaryInteger) { words.append(Bytes(String(number).utf8)) }
    mutating func appendInterpolation(_ text: CommandText, if isWanted: Bool = true) { if isWanted { words += text.words } }
    mutating func appendInterpolation(key: Key) { words.append(Database.name(of: key)) }
    mutating func appendInterpolation(keys: [Key]) { for key in keys { appendInterpolation(key: key) } }

    mutating func appendInterpolation<Item>(each items: [Item], _ text: (Item) -> CommandText) {
        for item in items { words += text(item).words }
    }

    /// Appends `name number`, or nothing if `number` is nil.
    mutating func appendInterpolation(option name: String, _ number: Int64?) {
        guard let number else { return }
        appendLiteral(name)
        appendInterpolation(number)
    }
}
