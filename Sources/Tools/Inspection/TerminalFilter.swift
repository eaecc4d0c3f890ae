import DecreeSharding

/// Escapes the control characters in a byte stream, so that a terminal shows keys and values instead of interpreting them. Tabs and line
/// breaks are kept, since they lay out the rows.
package struct TerminalFilter {
    /// The end of the last chunk, if it may be an incomplete character or line break.
    private var pending: [UInt8] = []

    package init() {}

    /// Returns what may be shown now. An empty chunk ends the stream.
    package mutating func escape(_ chunk: some Collection<UInt8>) -> [UInt8] {
        let bytes = pending + chunk
        let last = bytes.indices.suffix(3).last { bytes[$0] & 0xC0 != 0x80 }
        let cut = last.flatMap { !chunk.isEmpty && (bytes[$0] >= 0xC0 || bytes[$0] == UInt8(ascii: "\r")) ? $0 : nil } ?? bytes.count
        pending = Array(bytes[cut...])
        let cells = bytes[..<cut].split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
        let texts = cells.map { PrintableText.lines(String(decoding: $0, as: UTF8.self).replacing("\r\n", with: "\n")) }
        return Array(texts.joined(separator: "\t").utf8)
    }
}
