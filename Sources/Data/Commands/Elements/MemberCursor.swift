import DecreeHashing
import DecreeRESP

/// The cursor of `HSCAN`, `SSCAN` and `ZSCAN`, as a client has it (docs/internals/collections.md).
///
/// A shard pages by 64-bit hashes, which many clients can't keep. So a client gets a *bucket*: the upper 40 bits of a hash. The node that parses the
/// request translates both ways, so log entries and messages are the same in every release.
struct MemberCursor {
    private static let shift: UInt64 = 24
    /// Lua prints 14 digits of a number. Cursors from here on are whole hashes, as releases up to 0.3.0 give them.
    private static let bucketCount: UInt64 = 1 << 40
    /// More members than this do not share a bucket by chance.
    private static let countMin: Int64 = 3

    /// The lowest hash of the page.
    let hash: UInt64
    /// A scan by whole hashes stays one. An older node starts over at a bucket, so a scan that alternates between releases would never end.
    private let isBucket: Bool

    init(_ number: UInt64) {
        isBucket = number < Self.bucketCount
        hash = isBucket ? number << Self.shift : number
    }

    /// How many members the shard has to look at, so that about `count` remain without the last bucket.
    func memberCount(for count: Int64) -> Int64 { isBucket ? min(max(count, Self.countMin), .max - 1) + 1 : count }

    /// Leaves the page's last bucket to the next page, since the shard may have stopped within it.
    func form(itemsOfMember: Int) -> ReplyForm {
        ReplyForm { outcome in
            guard case .page(let next, var items) = outcome else { return nil }
            guard next != 0 else { return ReplyForm.page.reply(to: outcome) }
            let bucket: UInt64 = (next - 1) >> Self.shift
            guard isBucket, bucket > hash >> Self.shift else {
                // Only a whole hash gets past a bucket that fills a page. One that looks like a bucket would skip members.
                return next >= Self.bucketCount
                    ? ReplyForm.page.reply(to: outcome) : .error("ERR too many members have nearly the same hash: scan with a larger COUNT")
            }
            while items.count >= itemsOfMember, Checksum.of(items[items.count - itemsOfMember]) >> Self.shift == bucket {
                items.removeLast(itemsOfMember)
            }
            return ReplyForm.page.reply(to: .page(next: bucket, keys: items))
        }
    }
}
