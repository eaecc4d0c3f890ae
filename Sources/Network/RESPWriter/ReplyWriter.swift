package import DecreeRESP
package import NIOCore

/// Writes replies into a connection's reply buffer.
extension ByteBuffer {
    package mutating func write(_ reply: Reply, as version: ProtocolVersion) {
        switch reply {
        case .simple(let text): writeLine("+", text)
        case .error(let text): writeError(text)
        case .integer(let value): writeNumber(":", value)
        case .decimal(let digits): version == .resp3 ? writeLine(",", digits) : writeText(digits)
        case .bulk(let bytes): bytes.withUnsafeBytes { writeBulk($0) }
        case .text(let text): writeText(text)
        case .verbatim(let text):
            guard version == .resp3 else { return writeText(text) }
            writeNumber("=", Int64(text.utf8.count + 4))
            writeStaticString("txt:")
            writeString(text)
            writeStaticString("\r\n")
        case .null: writeStaticString(version.null)
        case .nullArray: writeStaticString(version == .resp3 ? "_\r\n" : "*-1\r\n")
        case .encoded(let bytes): writeBytes(bytes)
        case .array(let items): writeItems("*", items.count, items, as: version)
        case .map(let items):
            version == .resp3 ? writeItems("%", items.count / 2, items, as: version) : writeItems("*", items.count, items, as: version)
        case .strings(let strings): writeStrings("*", strings.count, strings, as: version)
        case .stringMap(let strings):
            let isMap = version == .resp3
            writeStrings(isMap ? "%" : "*", isMap ? strings.count / 2 : strings.count, strings, as: version)
        case .pairs(let items): version == .resp3 ? writePairs(items, as: version) : writeItems("*", items.count, items, as: version)
        case .scoredMembers(let strings):
            version == .resp3 ? writeScoredPairs(strings) : writeStrings("*", strings.count, strings, as: version)
        case .mapOrPairs(let items):
            version == .resp3 ? writeItems("%", items.count / 2, items, as: version) : writePairs(items, as: version)
        case .push(let items): writeItems(version == .resp3 ? ">" : "*", items.count, items, as: version)
        case .set(let items): writeItems(version == .resp3 ? "~" : "*", items.count, items, as: version)
        }
    }

    package mutating func writeNumber(_ type: StaticString, _ value: Int64) {
        write(bytesMax: ReplyCursor.numberBytesMax) { $0.putNumber(type, value) }
    }

    package mutating func writeBulk(_ bytes: UnsafeRawBufferPointer) {
        write(bytesMax: ReplyCursor.bulkBytesMax(bytes.count)) { $0.putBulk(bytes) }
    }

    private mutating func writeStrings(_ type: StaticString, _ count: Int, _ strings: StringList, as version: ProtocolVersion) {
        var bytesMax = ReplyCursor.numberBytesMax
        strings.forEachInPlace { bytesMax += ReplyCursor.bulkBytesMax($0?.count ?? 0) }
        write(bytesMax: bytesMax) { cursor in
            cursor.putNumber(type, Int64(count))
            strings.forEachInPlace { if let string = $0 { cursor.putBulk(string) } else { cursor.put(version.null) } }
        }
    }

    private mutating func writeScoredPairs(_ strings: StringList) {
        writeNumber("*", Int64(strings.count / 2))
        var isScore = false
        strings.forEachInPlace { string in
            defer { isScore.toggle() }
            if !isScore { writeStaticString("*2\r\n") }
            guard let string else { return write(.null, as: .resp3) }
            if isScore { writeLine(",", bytes: string) } else { writeBulk(string) }
        }
    }

    /// Writes through a cursor in one buffer operation, since each operation checks the buffer's uniqueness and capacity.
    @inline(__always) private mutating func write(bytesMax: Int, _ body: (inout ReplyCursor) -> Void) {
        writeWithUnsafeMutableBytes(minimumWritableBytes: bytesMax) { free in
            var cursor = ReplyCursor(free)
            body(&cursor)
            return cursor.count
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

    private mutating func writeLine(_ type: StaticString, _ text: String) {
        var text = text
        text.withUTF8 { writeLine(type, bytes: UnsafeRawBufferPointer($0)) }
    }

    /// Replaces line breaks by spaces. A line break would end the reply early, and the rest of the text would be read as further replies.
    private mutating func writeLine(_ type: StaticString, bytes: UnsafeRawBufferPointer) {
        write(bytesMax: type.utf8CodeUnitCount + bytes.count + 2) { cursor in
            cursor.put(type)
            for byte in bytes { cursor.put(byte == UInt8(ascii: "\r") || byte == UInt8(ascii: "\n") ? UInt8(ascii: " ") : byte) }
            cursor.endLine()
        }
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

extension ProtocolVersion {
    fileprivate var null: StaticString { self == .resp3 ? "_\r\n" : "$-1\r\n" }
}

extension Reply {
    /// Encodes a request, which has the same bytes as an array reply of its words.
    package static func request(_ words: [String]) -> [UInt8] { strings(words.map { Array($0.utf8) }).bytes(as: .resp2) }

    package func bytes(as version: ProtocolVersion) -> [UInt8] {
        if case .encoded(let bytes) = self { return bytes }
        var buffer = ByteBuffer()
        buffer.write(self, as: version)
        return Array(buffer.readableBytesView)
    }
}
