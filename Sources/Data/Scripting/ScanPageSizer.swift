/// Enlarges the pages while a script keeps continuing the same `SCAN`. Pages can't be fetched in parallel, and each costs a round trip to
/// the table or to another node. This is allowed because `COUNT` is only a hint, as in Redis.
struct ScanPageSizer {
    /// How many pages keep the requested size before the size starts to double.
    private static let pagesBeforeGrowth: Int = 8
    /// The maximum page size while few keys match. Scripts pass a page to Lua's `unpack`, which takes fewer than 8,000 values.
    private static let sparseMatchPageSizeMax: Int = 4096
    private static let denseMatchPageSizeMax: Int = 512

    private var cursor: UInt64 = 0
    private var pageCount: Int = 0
    private var lastPageSize: Int = 0
    private var lastMatchCount: Int = 0

    /// Returns how many rows to examine for the next page.
    mutating func pageSize(at next: UInt64, asked: Int) -> Int {
        pageCount = next != 0 && next == cursor ? pageCount + 1 : 0
        let countMax = lastMatchCount < asked ? Self.sparseMatchPageSizeMax : Self.denseMatchPageSizeMax
        lastPageSize = pageCount < Self.pagesBeforeGrowth ? asked : max(asked, 2 * min(lastPageSize, countMax / 2))
        return lastPageSize
    }

    mutating func recordPage(matchCount: Int, next: UInt64) {
        lastMatchCount = matchCount
        cursor = next
    }
}
