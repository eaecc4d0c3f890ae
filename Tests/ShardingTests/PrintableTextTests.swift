import DecreeSharding
import Testing

@Suite struct PrintableTextTests {
    @Test(arguments: [
        ("größe 日本 \\ '", "größe 日本 \\ '"), ("a\r\nb\t\0", #"a\x0d\x0ab\x09\x00"#), ("\u{1B}[2J\u{7F}", #"\x1b[2J\x7f"#),
        ("\u{9B}\u{2028}\u{202E}", #"\u009b\u2028\u202e"#),
    ])
    func controlCharactersAreEscaped(text: String, shown: String) {
        #expect(PrintableText.line(text) == shown)
        #expect(PrintableText.line(shown) == shown)
    }

    @Test func escapingKeepsLineBreaksAndValidJSON() {
        #expect(PrintableText.lines("a\r\nb\n") == "a\\x0d\nb\n")
        #expect(PrintableText.json("[\n\"\u{7F}\u{9B}\"]") == "[\n\"\\u007f\\u009b\"]")
    }
}
