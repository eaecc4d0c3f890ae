import Foundation

/// Reads a small text file in UTF-8, or in UTF-16 with a byte order mark.
package enum FileText {
    private static let byteCountMax = 1 << 20

    package static func read(_ path: String) throws(ConfigurationProblem) -> String {
        func problem(_ text: String) -> ConfigurationProblem { ConfigurationProblem(file: path, line: nil, text: text) }
        guard let file = FileHandle(forReadingAtPath: path) else { throw problem("can't be read: \(String(cString: strerror(errno)))") }
        let bytes: Data
        do { bytes = try file.read(upToCount: byteCountMax + 1) ?? Data() } catch { throw problem("can't be read: is it a file?") }
        guard bytes.count <= byteCountMax else { throw problem("is larger than \(byteCountMax) bytes; is it the right file?") }
        // Notepad and PowerShell begin UTF-16 with a byte order mark. Foundation removes the mark in both encodings.
        let isUTF16 = bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF])
        guard !isUTF16 || bytes.count.isMultiple(of: 2), let text = String(data: bytes, encoding: isUTF16 ? .utf16 : .utf8),
            !text.utf8.contains(0)
        else { throw problem("is not UTF-8 text: is it the right file? Then save it as UTF-8") }
        return text
    }
}
