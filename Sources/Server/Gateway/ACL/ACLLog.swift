import DecreeInvariants
import NIOCore

/// The recent ACL denials and failed logins of this node, for `ACL LOG`.
struct ACLLog {
    enum Reason: String { case authentication = "auth", command, key, channel, database }
    enum Context: String { case alone = "toplevel", transaction = "multi", script = "lua" }

    struct Entry {
        let id: Int
        let reason: Reason
        let context: Context
        /// The name of the denied command, key or channel, or the number of the denied database.
        let object: String
        let user: String
        /// The `CLIENT LIST` line of the client that was denied most recently.
        var client: String
        let begunAt: NIODeadline
        var updatedAt: NIODeadline
        var count = 0
    }

    static let countMax = 128
    /// A denial that repeats within this time increments the count of its existing entry instead of adding a new one.
    private static let repeatedWithin = TimeAmount.seconds(60)

    /// The entries, newest first.
    private(set) var entries: [Entry] = []
    private var nextID = 0

    mutating func add(_ reason: Reason, _ context: Context, _ object: String, user: String, client: String, at now: NIODeadline) {
        let same = entries.firstIndex {
            $0.reason == reason && $0.context == context && $0.object == object && $0.user == user
                && now - $0.updatedAt < Self.repeatedWithin
        }
        var entry =
            same.map { entries.remove(at: $0) }
            ?? Entry(id: nextID, reason: reason, context: context, object: object, user: user, client: client, begunAt: now, updatedAt: now)
        if same == nil { nextID += 1 }
        entry.count += 1
        entry.client = client
        entry.updatedAt = now
        entries.insert(entry, at: 0)
        if entries.count > Self.countMax { entries.removeLast() }
        invariant(entries.count <= Self.countMax, "the ACL log stays within its limit")
    }

    mutating func removeAll() { entries = [] }
}
