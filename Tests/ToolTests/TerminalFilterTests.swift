import DecreeInspection
import Testing

@Suite struct TerminalFilterTests {
    @Test func controlBytesAreEscapedWhereverAChunkEnds() {
        let bytes = Array("a\u{1B}[2J\tü€😀\r\nb\r\u{9B}".utf8) + [0x9B, 0x0D]
        for size in 1...bytes.count {
            var filter = TerminalFilter()
            let chunks = stride(from: 0, to: bytes.count, by: size).map { bytes[$0...].prefix(size) } + [[]]
            let shown = String(decoding: chunks.flatMap { filter.escape($0) }, as: UTF8.self)
            #expect(shown == "a\\x1b[2J\tü€😀\nb\\x0d\\u009b\u{FFFD}\\x0d", "in chunks of \(size)")
        }
    }
}
