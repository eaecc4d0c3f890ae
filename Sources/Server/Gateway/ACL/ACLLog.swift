import DecreeInvariants
import NIOCore

/// The recent ACL denials and failed logins of this node, for `ACL LOG`.
struct ACLLog {
    enum Reason: String { case authentication = "auth", command, key, channel, database }
    enum Context: String { case topLevel = "toplevel", transaction = "multi", script = "lua" }

    struct Entry {
        let id: Int
        let reason: Reason
        let context: Context
        /// The name of the denied command, key or channel, or the number of the denied database.
        let object: String
        let user: String
        /// The `CLIENT LIST` line of the client that was denied most recently.
        var clientInfo: String
        let createdAt: NIODeadline
        var updatedAt: NIODeadline
        var count = 0
    }

    static let entriesMax = 128
    /// A denial that repeats within this time increments the count of its existing entry instead of adding a new one.
    private static let groupingInterval = TimeAmount.seconds(60)

    /// The entries, newest first.
    private(set) var entries: [Entry] = []
    private var nextID = 0

    mutating func add(_ reason: Reason, _ context: Context, _ object: String, user: String, client: String, at now: NIODeadline) {
        let same = entries.firstIndex {
            $0.reason == reason && $0.context == context && $0.object == object && $0.user == user
                && now - $0.updatedAt < Self.groupingInterval
        }
        var entry =
            same.map { entries.remove(at: $0) }
            ?? Entry(
                id: nextID, reason: reason, context: context, object: object, user: user, clientInfo: client, createdAt: now, updatedAt: now
            )
        if same == nil { nextID += 1 }
        entry.count += 1
        entry.clientInfo = client
        entry.updatedAt = now
        entries.insert(entry, at: 0)
        if entries.count > Self.entriesMax { entries.removeLast() }
        invariant(entries.count <= Self.entriesMax, "the ACL log stays within its limit")
    }

    mutating func removeAll() { entries = [] }
}
