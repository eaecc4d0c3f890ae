import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Remembers which keys the leader has shown to local reads, as after `READONLY`, until this replica's table is at least as new. Meanwhile
/// the table must not answer for those keys, since a value could go back.
struct ForwardedReads {
    enum Route: Equatable {
        case table
        /// Reads of its keys have gone to the leader since this time.
        case leader(since: Instant)
        /// The read waits until the table has caught up with the leader's answers.
        case wait
    }

    private struct Mark {
        var since: Instant
        var unansweredCount: Int = 0
        var lastAnsweredAt: Instant = .zero

        func isCovered(byTableAsOf time: Instant?) -> Bool { unansweredCount == 0 && time.map { $0 > lastAnsweredAt } ?? false }
    }

    /// Each forwarded read is newer than the table, so a busy key would be forwarded forever. After this long, its reads wait instead.
    private static let forwardingTimeMax: TimeSpan = .milliseconds(1000)
    /// No read waits for a table that is staler than this.
    static let waitMax: TimeSpan = .milliseconds(500)

    /// Nil stands for all keys.
    private var marks: [Key?: Mark] = [:]
    private var nextCleanUpAt: Instant = .zero

    var isEmpty: Bool { marks.isEmpty }

    /// `freshAsOf` is the time up to which the table has all writes, and nil if that is unknown.
    func route(for query: Query, freshAsOf: Instant?, at now: Instant) -> Route {
        let open = ([nil] + query.keys.all).compactMap { marks[$0] }.filter { !$0.isCovered(byTableAsOf: freshAsOf) }
        guard let since = open.map(\.since).min() else { return .table }
        let isTableNear = freshAsOf.map { now - $0 <= Self.waitMax } ?? false
        return isTableNear && now - since >= Self.forwardingTimeMax ? .wait : .leader(since: since)
    }

    /// Records that a read of these keys goes to the leader. Returns what to pass to `recordAnswer`. Keyless reads count for all keys.
    ///
    /// All keys take over the time `since` of the route. Otherwise overlapping `MGET`s would pass the forwarding from key to key forever.
    mutating func recordForwarding(of keys: [Key], since: Instant) -> [Key?] {
        let marked: [Key?] = keys.isEmpty ? [nil] : keys
        for key in marked {
            var mark = marks[key] ?? Mark(since: since)
            mark.since = mark.unansweredCount > 0 ? min(mark.since, since) : since
            mark.unansweredCount += 1
            marks[key] = mark
        }
        return marked
    }

    mutating func recordAnswer(for keys: [Key?], at now: Instant) {
        for key in keys {
            marks[key]?.unansweredCount -= 1
            marks[key]?.lastAnsweredAt = now
        }
    }

    /// Lets all reads go to the leader for another while, after a wait for the table has been in vain.
    mutating func resumeForwarding(at now: Instant) { for key in marks.keys { marks[key]?.since = now } }

    mutating func forgetCoveredKeys(freshAsOf: Instant?, at now: Instant) {
        guard now >= nextCleanUpAt else { return }
        nextCleanUpAt = now + Self.waitMax / 10
        marks = marks.filter { !$0.value.isCovered(byTableAsOf: freshAsOf) }
    }
}
