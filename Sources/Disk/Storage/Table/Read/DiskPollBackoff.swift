import DecreePaxos

/// The backoff of a read that polls for a page from the disk. It has to poll, since nothing signals the page's arrival.
package struct DiskPollBackoff {
    /// The most pages that a read may touch in non-blocking mode. A read that needs more blocks its thread instead, because it would start
    /// over after each missing page and repeat too much work.
    static let nonblockingPagesPerReadMax = 64
    /// The most missing pages that one read waits for by polling. If it needs more, it blocks its thread instead.
    private static let pagesPolledPerReadMax = 12
    /// The most times that a read polls for the same page, which takes about a second. After that it blocks its thread instead.
    private static let pollsPerPageMax = 500

    private var awaitedPageOffset: Int64?
    private var polledPageCount = 0
    private var pollsForCurrentPage = 0

    package init() {}

    package var isFirstPollForPage: Bool { pollsForCurrentPage == 0 }
    var delay: TimeSpan { TimeSpan(nanoseconds: 62_500 << min(pollsForCurrentPage, 5)) }

    /// Records one poll. `page` is the file offset of the page that the read still lacks, or nil if the awaited page has arrived. Returns
    /// false if the read has polled too often, and should block its thread instead.
    package mutating func tryCountPoll(forPageAt page: Int64?) -> Bool {
        pollsForCurrentPage = exchange(&awaitedPageOffset, with: page) == page && page != nil ? pollsForCurrentPage + 1 : 0
        if isFirstPollForPage { polledPageCount += 1 }
        return polledPageCount <= Self.pagesPolledPerReadMax && pollsForCurrentPage < Self.pollsPerPageMax
    }
}
