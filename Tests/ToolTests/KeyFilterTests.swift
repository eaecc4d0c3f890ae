import DecreeClient
import Testing

@Suite struct KeyFilterTests {
    @Test(arguments: [("*", true), ("*:x", true), ("m*", true), ("mo", true), ("n?", true), ("l*", false), ("ma*", false), ("p*", false)])
    func patternCanMatchOnlyInRangesThatOverlapItsPrefix(pattern: String, mayMatch: Bool) {
        let filter = KeyFilter(patterns: [Array(pattern.utf8)], database: nil)
        #expect(filter.mayMatch(from: Array("mid".utf8), before: Array("p".utf8)) == mayMatch)
    }
}
