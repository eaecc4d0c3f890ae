import DecreeSQLite

/// Verifies the checksums of all pages of a table's file in the background, a few at a time and over and over. So it finds damage on the
/// disk before a client needs the page.
struct TableScrubber {
    private static let pagesPerStep = 32

    private var pagesCheckedInThisPass = 0

    /// Checks the next pages, and throws `damaged` at a mismatch. Returns whether it has reached the last page; the next step then starts
    /// again with the first.
    mutating func checkPagesReturningIsDone(_ connection: borrowing Connection, _ checksums: PageChecksums) throws(StorageError) -> Bool {
        let (pageCount, pageBytes) = (checksums.pageCount, DatabaseKind.pageBytes)
        // Check more pages per step in a larger file. A whole pass over up to 128 GiB then takes no longer than one over 8 GiB.
        let stepCount = min(1 + pageCount * pageBytes / (8 << 30), 16)
        let count = min(stepCount * Self.pagesPerStep, pageCount - pagesCheckedInThisPass)
        if count > 0 {
            let chunk = try connection.readMainFile(at: pagesCheckedInThisPass * pageBytes, count: count * pageBytes)
            _ = checksums.check(chunk, at: UInt64(pagesCheckedInThisPass * pageBytes))
        }
        if let mismatch = checksums.mismatch { throw .damaged(connection.path, mismatch) }
        pagesCheckedInThisPass = pagesCheckedInThisPass + count < pageCount ? pagesCheckedInThisPass + count : 0
        return pagesCheckedInThisPass == 0
    }
}
