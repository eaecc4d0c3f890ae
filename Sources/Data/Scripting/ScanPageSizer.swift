/// Grows the page size while a script continues one `SCAN`. Each page depends on the previous one, and costs a round trip to the table or
/// to another node. `COUNT` is only a hint, as in Redis.
struct ScanPageSizer {
    /// How many pages keep the requested size before the size starts to double.
    private static let pagesBeforeGrowth: Int = 8
    /// The largest page while few keys match. Scripts pass a page to Lua's `unpack`, which takes fewer than 8,000 values.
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
