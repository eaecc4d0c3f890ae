import DecreeStorage
import Testing

@Suite struct DiskPollBackoffTests {
    /// Returns for each admitted poll whether it counted as progress. A nil in `pages` stands for a page that has arrived.
    private func progress(_ pages: [Int64?]) -> [Bool] {
        var backoff = DiskPollBackoff()
        return pages.compactMap { backoff.tryCountPoll(forPageAt: $0) ? backoff.isFirstPollForPage : nil }
    }

    /// The table looks at its other loads only after progress. Without it they would wait until the polls run out.
    @Test func pollReportsProgressUnlessSamePageIsStillPending() {
        #expect(progress([4096, 4096, nil, nil, nil, 4096, 8192]) == [true, false, true, true, true, true, true])
    }

    @Test func pollsAreBoundedForMissingAndRepeatedlyEvictedPages() {
        #expect(progress(Array(repeating: 4096, count: 1000)).count == 500)
        #expect(progress(Array(repeating: nil, count: 1000)).count == 12)
    }
}
