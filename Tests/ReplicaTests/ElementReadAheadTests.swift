import DecreeRouting
import DecreeRows
import DecreeShardState
import Testing

@Suite struct ElementReadAheadTests {
    /// A look-up asks for one element, a random draw for 32, and a page for more.
    @Test(arguments: [(1, true), (32, true), (256, false)]) func repeatedSmallElementReadsTriggerPrefetch(limit: Int, prefetches: Bool) {
        var readAhead = ElementReadAhead()
        let pages = (UInt8(1)...4).map {
            readAhead.pagesToPrefetch(around: ElementRange(from: [1, $0], to: [1, $0 + 1]), ofCollection: 1, idInShard: 1, limit: limit)
        }
        #expect(pages.map(\.isEmpty) == [true, true, true, !prefetches])
    }
}
