import DecreeInvariants
import NIOCore

/// The recent ACL denials and failed logins of this node, for `ACL LOG`.
struct ACLLog {
    enum DenialReason: String { case authentication = "auth", command, key, channel, database }
    enum CommandContext: String { case topLevel = "toplevel", transaction = "multi", script = "lua" }

    struct Entry {
        let id: Int
        let reason: DenialReason
        let context: CommandContext
        /// The name of the denied command, key or channel, or the number of the denied database.
        let deniedObjectName: String
        let userName: String
        /// The `CLIENT LIST` line of the client that was denied most recently.
        var clientInfo: String
        let createdAt: NIODeadline
        var updatedAt: NIODeadline
        var denialCount = 0
    }

    static let entriesMax = 128
    /// A denial that repeats within this time increments the count of its existing entry instead of adding a new one.
    private static let repeatedDenialWindow = TimeAmount.seconds(60)

    /// The entries, newest first.
    private(set) var entries: [Entry] = []
    private var nextEntryID = 0

    mutating func add(
        _ reason: DenialReason, _ context: CommandContext, _ object: String, user: String, client: String, at now: NIODeadline
    ) {
        let same = entries.firstIndex {
            $0.reason == reason && $0.context == context && $0.deniedObjectName == object && $0.userName == user
                && now - $0.updatedAt < Self.repeatedDenialWindow
        }
        var entry =
            same.map { entries.remove(at: $0) }
            ?? Entry(
                id: nextEntryID, reason: reason, context: context, deniedObjectName: object, userName: user, clientInfo: client,
                createdAt: now, updatedAt: now
            )
        if same == nil { nextEntryID += 1 }
        entry.denialCount += 1
        entry.clientInfo = client
        entry.updatedAt = now
        entries.insert(entry, at: 0)
        if entries.count > Self.entriesMax { entries.removeLast() }
        invariant(entries.count <= Self.entriesMax, "the ACL log stays within its limit")
    }

    mutating func removeAll() { entries = [] }
}
