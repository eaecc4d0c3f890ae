import Foundation

/// Decodes a text file in any of the forms in which editors save it: UTF-8 or UTF-16, with or without a byte order mark.
package enum FileText {
    private static let byteCountMax = 1 << 20

    package static func read(_ path: String) throws(ConfigurationProblem) -> String {
        func problem(_ text: String) -> ConfigurationProblem { ConfigurationProblem(file: path, line: nil, text: text) }
        guard let file = FileHandle(forReadingAtPath: path) else { throw problem("can't be read: \(String(cString: strerror(errno)))") }
        let bytes: Data
        do { bytes = try file.read(upToCount: byteCountMax + 1) ?? Data() } catch { throw problem("can't be read: is it a file?") }
        guard bytes.count <= byteCountMax else { throw problem("is larger than \(byteCountMax) bytes; is it the right file?") }
        guard let text = decode(Array(bytes)) else {
            if let line = lineWithLegacyEncoding(in: bytes) {
                throw ConfigurationProblem(file: path, line: line, text: "is not UTF-8, but perhaps Latin-1: save the file as UTF-8")
            }
            throw problem("is neither UTF-8 nor UTF-16 text: is it the right file? Then save it as UTF-8")
        }
        return text
    }

    /// Returns the number of the first line that is not UTF-8. Nil if the bytes have a zero, and so are no text of one byte a character.
    private static func lineWithLegacyEncoding(in bytes: Data) -> Int? {
        guard !bytes.contains(0) else { return nil }
        let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        return lines.firstIndex { String(validating: $0, as: UTF8.self) == nil }.map { $0 + 1 }
    }

    /// Nil if the bytes have none of these forms.
    private static func decode(_ bytes: [UInt8]) -> String? {
        if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { return text(String(validating: bytes.dropFirst(3), as: UTF8.self)) }
        if bytes.starts(with: [0xFF, 0xFE]) { return wide(bytes.dropFirst(2), isLittleEndian: true) }
        if bytes.starts(with: [0xFE, 0xFF]) { return wide(bytes.dropFirst(2), isLittleEndian: false) }
        // Decree's files begin with a letter, a '#' or a blank. In UTF-16, one of the two bytes of such a character is zero.
        if let first = bytes.first, bytes.count > 1, (first == 0) != (bytes[1] == 0) { return wide(bytes[...], isLittleEndian: first != 0) }
        return text(String(validating: bytes, as: UTF8.self))
    }

    private static func wide(_ bytes: ArraySlice<UInt8>, isLittleEndian: Bool) -> String? {
        guard bytes.count.isMultiple(of: 2) else { return nil }
        let units = stride(from: bytes.startIndex, to: bytes.endIndex, by: 2).map { index in
            let first = UInt16(bytes[index])
            let second = UInt16(bytes[index + 1])
            return isLittleEndian ? second << 8 | first : first << 8 | second
        }
        return text(String(validating: units, as: UTF16.self))
    }

    /// Refuses text that contains a zero, as UTF-32 does when it is taken for UTF-16.
    private static func text(_ string: String?) -> String? { string.flatMap { $0.utf8.contains(0) ? nil : $0 } }
}
