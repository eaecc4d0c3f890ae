import DecreeScripting
import Testing

struct ScriptCacheTests {
    @Test func scriptCacheLimitCountsPerEntryOverhead() {
        let cache = ScriptCache()
        let count = (64 << 20) / 256
        let first = cache.insert(Array("return 0".utf8)).hash
        for number in 1..<count { cache.insert(Array("return \(number)".utf8)) }
        #expect(cache.source(of: first) == nil)
    }
}
