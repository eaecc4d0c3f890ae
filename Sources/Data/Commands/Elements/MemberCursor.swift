import DecreeHashing
import DecreeRESP

/// The client-facing cursor of `HSCAN`, `SSCAN` and `ZSCAN` (docs/internals/collections.md).
///
/// A shard pages by 64-bit hashes, which many clients can't represent. So a client gets a *bucket*: the upper 40 bits of a hash. The node
/// that parses the request converts both ways, so log entries and messages are the same in every release.
struct MemberCursor {
    private static let bucketShift: UInt64 = 24
    /// The number of buckets; it is small because Lua prints only 14 digits. A larger cursor is a full hash, as up to release 0.3.0.
    private static let bucketCount: UInt64 = 1 << 40
    /// The minimum page size. It is very unlikely that more members than this share a bucket.
    private static let pageSizeMin: Int64 = 3

    /// The member hash at which the page starts.
    let hash: UInt64
    /// Whether the cursor is a bucket, and not a full hash. A scan that began with full hashes keeps them: an older node restarts the scan
    /// when given a bucket, so a scan that alternated between old and new nodes would never end.
    private let usesBuckets: Bool

    init(_ number: UInt64) {
        usesBuckets = number < Self.bucketCount
        hash = usesBuckets ? number << Self.bucketShift : number
    }

    /// Returns how many members the shard must examine, so that about `count` remain after the last bucket is dropped.
    func memberCount(for count: Int64) -> Int64 { usesBuckets ? min(max(count, Self.pageSizeMin), .max - 1) + 1 : count }

    /// Returns the reply form. It defers the page's last bucket to the next page, since the shard may have stopped within that bucket.
    func form(itemsPerMember: Int) -> ReplyForm {
        ReplyForm { outcome in
            guard case .page(let next, var items) = outcome else { return nil }
            guard next != 0 else { return ReplyForm.page.reply(to: outcome) }
            let bucket = (next - 1) >> Self.bucketShift
            guard usesBuckets, bucket > hash >> Self.bucketShift else {
                // The whole page lies in one bucket, so only a full hash can advance the scan. Fail if that hash is small enough to be
                // mistaken for a bucket.
                return next >= Self.bucketCount
                    ? ReplyForm.page.reply(to: outcome) : .error("ERR too many members have nearly the same hash: scan with a larger COUNT")
            }
            while items.count >= itemsPerMember, Checksum.of(items[items.count - itemsPerMember]) >> Self.bucketShift == bucket {
                items.removeLast(itemsPerMember)
            }
            return ReplyForm.page.reply(to: .page(next: bucket, keys: items))
        }
    }
}
