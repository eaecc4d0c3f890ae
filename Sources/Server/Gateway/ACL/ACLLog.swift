import NIOCore

/// What was refused lately, for `ACL LOG`.
struct ACLLog {
    enum Reason: String { case authentication = "auth", command, key, channel, database }
    enum Context: String { case alone = "toplevel", transaction = "multi", script = "lua" }

    struct Entry {
        let id: Int
        let reason: Reason
        let context: Context
        /// The command, key or channel.
        let object: String
        let user: String
        /// The client that was refused last, as in `CLIENT LIST`.
        var client: String
        let begunAt: NIODeadline
        var updatedAt: NIODeadline
        var count = 0
    }

    static let countMax = 128
    /// The same refusal within this time is counted, and not listed again.
    private static let repeatedWithin = TimeAmount.seconds(60)

    /// The newest first.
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
    }

    mutating func removeAll() { entries = [] }
}
