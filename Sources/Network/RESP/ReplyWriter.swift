package import NIOCore

/// Writes replies into a connection's reply buffer.
extension ByteBuffer {
    package mutating func write(_ reply: Reply, as version: ProtocolVersion) {
        switch reply {
        case .simple(let text): writeLine("+", text)
        case .error(let text): writeError(text)
        case .integer(let value): writeNumber(":", value)
        case .decimal(let digits): version == .resp3 ? writeLine(",", digits) : writeText(digits)
        case .bulk(let bytes): writeBulk(bytes)
        case .text(let text): writeText(text)
        case .verbatim(let text):
            guard version == .resp3 else { return writeText(text) }
            writeNumber("=", Int64(text.utf8.count + 4))
            writeStaticString("txt:")
            writeString(text)
            writeStaticString("\r\n")
        case .null: writeStaticString(version == .resp3 ? "_\r\n" : "$-1\r\n")
        case .nullArray: writeStaticString(version == .resp3 ? "_\r\n" : "*-1\r\n")
        case .written(let bytes): writeBytes(bytes)
        case .array(let items): writeItems("*", items.count, items, as: version)
        case .map(let items):
            version == .resp3 ? writeItems("%", items.count / 2, items, as: version) : writeItems("*", items.count, items, as: version)
        case .strings(let strings):
            writeNumber("*", Int64(strings.count))
            for string in strings { if let string { writeBulk(string) } else { write(.null, as: version) } }
        case .pairs(let items): version == .resp3 ? writePairs(items, as: version) : writeItems("*", items.count, items, as: version)
        case .keyed(let items): version == .resp3 ? writeItems("%", items.count / 2, items, as: version) : writePairs(items, as: version)
        case .push(let items): writeItems(version == .resp3 ? ">" : "*", items.count, items, as: version)
        case .set(let items): writeItems(version == .resp3 ? "~" : "*", items.count, items, as: version)
        }
    }

    package mutating func writeNumber(_ type: StaticString, _ value: Int64) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: Self.numberBytesMax) { Self.putNumber(type, value, into: $0) }
    }

    private static let numberBytesMax: Int = 24

    /// Returns the length of the line. Nearly every reply has a number, and a `String` of it would cost more than the rest of a short reply.
    private static func putNumber(_ type: StaticString, _ value: Int64, into line: UnsafeMutableRawBufferPointer) -> Int {
        var rest = value.magnitude
        var end = value < 0 ? 2 : 1
        line[0] = type.utf8Start[0]
        line[1] = UInt8(ascii: "-")
        let start = end
        repeat {
            line[end] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest = rest / 10
            end = end + 1
        } while rest > 0
        line[start..<end].reverse()
        (line[end], line[end + 1]) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
        return end + 2
    }

    /// In one write, since each write checks the buffer's owner and its capacity.
    private mutating func writeBulk(_ bytes: [UInt8]) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: Self.numberBytesMax + bytes.count + 2) { free in
            let start = Self.putNumber("$", Int64(bytes.count), into: free)
            let end = start + bytes.count
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: free[start..<end]).copyMemory(from: $0) }
            (free[end], free[end + 1]) = (UInt8(ascii: "\r"), UInt8(ascii: "\n"))
            return end + 2
        }
    }

    package mutating func writeError(_ text: String) { writeLine("-", text) }

    package mutating func writeError(_ code: StaticString, _ text: String) {
        writeStaticString("-")
        writeStaticString(code)
        writeLine(" ", text)
    }

    private mutating func writeText(_ text: String) {
        writeNumber("$", Int64(text.utf8.count))
        writeString(text)
        writeStaticString("\r\n")
    }

    /// Replaces line breaks by spaces. A line break would end the reply early, and the rest of the text would be read as further replies.
    private mutating func writeLine(_ type: StaticString, _ text: String) {
        writeStaticString(type)
        if text.isOneLine {
            writeString(text)
        } else {
            writeBytes(text.utf8.map { $0 == UInt8(ascii: "\r") || $0 == UInt8(ascii: "\n") ? UInt8(ascii: " ") : $0 })
        }
        writeStaticString("\r\n")
    }

    private mutating func writePairs(_ items: [Reply], as version: ProtocolVersion) {
        writeNumber("*", Int64(items.count / 2))
        for index in stride(from: 0, to: items.count - 1, by: 2) {
            writeStaticString("*2\r\n")
            write(items[index], as: version)
            write(items[index + 1], as: version)
        }
    }

    private mutating func writeItems(_ type: StaticString, _ count: Int, _ items: [Reply], as version: ProtocolVersion) {
        writeNumber(type, Int64(count))
        for item in items { write(item, as: version) }
    }
}

extension String {
    /// Looks at the bytes in place if they are contiguous, as they nearly always are. Refusals come in floods, so this has to be fast.
    fileprivate var isOneLine: Bool {
        let isInPlace = utf8.withContiguousStorageIfAvailable { !$0.contains(UInt8(ascii: "\r")) && !$0.contains(UInt8(ascii: "\n")) }
        return isInPlace ?? utf8.allSatisfy { $0 != UInt8(ascii: "\r") && $0 != UInt8(ascii: "\n") }
    }
}
