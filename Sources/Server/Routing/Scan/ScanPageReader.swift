import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSharding

/// Reads one page of `SCAN`. Shards are scanned in the order of their key ranges, and a page continues into the next shard until it is
/// full.
struct ScanPageReader {
    let requestedKeyCount: Int
    let startedAt: Instant
    let now: () -> Instant
    /// Returns the present cluster map. It is a closure because the map can change while a page goes from one shard to the next.
    let cluster: () -> ClusterDescription
    let scanShard: (ScanPosition, _ count: Int, _ completion: @escaping (ServiceReply) -> Void) -> Void
    let completion: (ServiceReply) -> Void

    private static let shardsPerPageMax: Int = 64
    /// The time after which a page of `SCAN` is returned even if it is not full, instead of continuing into another shard. Each shard can
    /// cost a round trip, and some clients wait only 2 s for a reply.
    private static let timeBudgetPerPage: TimeSpan = .milliseconds(1000)

    /// Reads from `cursor` on, shard by shard, until the page is full. A cursor that lies beyond the last shard ends the scan without an
    /// error, as an invalid cursor does in Redis.
    func readUntilPageIsFull(from cursor: UInt64, found: [Key] = [], shardsVisited shardCount: Int = 1) {
        guard let step = ScanPosition(at: ScanCursor(rawValue: cursor), in: cluster()) else { return finish(found, next: 0) }
        scanShard(step, requestedKeyCount - found.count) { reply in
            // If a shard fails, the keys of the earlier shards are still returned. The next page starts at this shard, and reports the
            // failure.
            guard case .outcome(.page(let next, let more)) = reply else {
                return found.isEmpty ? completion(reply) : finish(found, next: cursor)
            }
            guard let following = step.nextCursor(nextRowID: next) else {
                return completion(.failed(.unavailable("row ids above \(ScanCursor.rowIDMax) can't be scanned")))
            }
            let keys = found.isEmpty ? more : found + more
            guard next == 0, following != 0, keys.count < requestedKeyCount, shardCount < Self.shardsPerPageMax,
                now() - startedAt < Self.timeBudgetPerPage
            else {
                return finish(keys, next: following)
            }
            readUntilPageIsFull(from: following, found: keys, shardsVisited: shardCount + 1)
        }
    }

    private func finish(_ keys: [Key], next: UInt64) { completion(.outcome(.page(next: next, keys: keys))) }
}
