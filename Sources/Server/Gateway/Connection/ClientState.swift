import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore

/// The state of one connection, including the settings that its client has chosen.
final class ClientState {
    /// Counts the node's connections from 1.
    let id: UInt64
    let remoteAddress: String
    let localAddress: String
    let entrance: Entrance
    var sentinel = SentinelRoles.ConnectionState()

    let connectedAt: NIODeadline
    var lastRequestAt: NIODeadline
    var lastCommand: CommandSpecification?
    var version = ProtocolVersion.resp2
    var name = ""
    var libraryName = ""
    var libraryVersion = ""
    /// Waiting requests, and replies that the client has not taken, in bytes. Small amounts are not counted.
    var heldBytes = HeldBytes()
    /// What `SELECT` has chosen.
    var database = Database.first
    /// The database of the next request, also after a queued `SELECT`.
    var requestDatabase: Database { transaction?.database ?? database }
    /// The client has sent `READONLY`.
    var readsLocally = false
    var replies = Replies.on
    /// Nil until the client has authenticated itself, where it has to.
    var user: User? { didSet { isUnrestricted = entrance != .sentinel && user?.isUnrestricted == true } }
    /// Neither its user nor its port rules out any command.
    private(set) var isUnrestricted: Bool
    /// The user whose ACL rules the client's scripts have to obey. Nil if it may do everything.
    var restrictedName: [UInt8]? { isUnrestricted ? nil : Array((user?.name ?? "").utf8) }
    /// The client has logged in as a user that is defined.
    var hasAuthenticated = false

    /// Set by `CLIENT REPLY`.
    enum Replies: Hashable {
        case on, off
        /// The value is how many of the next commands get no reply.
        case skipping(Int)
    }

    /// Whether the command that begins now gets no reply.
    func takeSilence() -> Bool {
        switch replies {
        case .on: return false
        case .off: return true
        case .skipping(let count):
            replies = count > 1 ? .skipping(count - 1) : .on
            return true
        }
    }

    /// What the client has sent since `MULTI`; nil if it has sent none.
    var transaction: QueuedTransaction?
    /// What `WATCH` has found.
    private(set) var watched: [WatchedKey] = []
    private var watchedKeys: Set<Key> = []
    /// Includes the keys of a `WATCH` that has no answer yet.
    var watchedByteCount: Int = 0
    /// Counts how often the client has stopped watching. What `WATCH` finds later does not count any more.
    private(set) var watchNumber = 0

    /// The names of the channels and patterns that the client has subscribed to.
    var subscriptions: [SubscriptionKind: Set<[UInt8]>] = [:]
    /// Set by `CLIENT TRACKING`.
    var tracking: Tracking.Mode?

    /// The latest `XREADGROUP` that has shown its consumer to the group before it blocked.
    var announcedRead: (command: Command, at: NIODeadline)?

    var isSubscriber: Bool { !subscriptions.isEmpty && subscriptions.values.contains { !$0.isEmpty } }

    /// As Redis counts them: channels and patterns together, and channels of `SSUBSCRIBE` by themselves.
    func subscriptionCount(with kind: SubscriptionKind) -> Int {
        if kind == .shardChannel { return subscriptions[.shardChannel]?.count ?? 0 }
        return (subscriptions[.channel]?.count ?? 0) + (subscriptions[.pattern]?.count ?? 0)
    }

    /// A key that is watched already keeps its earlier version.
    func watch(_ keys: [WatchedKey], number: Int) {
        guard number == watchNumber else { return }
        for key in keys where watchedKeys.insert(key.key).inserted { watched.append(key) }
    }

    func unwatch() {
        watched = []
        watchedKeys = []
        watchedByteCount = 0
        watchNumber += 1
    }

    init(id: UInt64, entrance: Entrance, remoteAddress: String, localAddress: String, connectedAt: NIODeadline, user: User?) {
        self.user = user
        self.entrance = entrance
        isUnrestricted = entrance != .sentinel && user?.isUnrestricted == true
        self.id = id
        self.remoteAddress = remoteAddress
        self.localAddress = localAddress
        self.connectedAt = connectedAt
        lastRequestAt = connectedAt
    }

    /// `RESET`: back to the state after connecting. The library's name and version stay, as in Redis.
    func reset() {
        version = .resp2
        name = ""
        database = .first
        readsLocally = false
        replies = .on
        transaction = nil
        hasAuthenticated = false
        unwatch()
    }

    /// A line of `CLIENT LIST`.
    func line(at now: NIODeadline) -> String {
        let age = (now - connectedAt).nanoseconds / 1_000_000_000
        let idle = (now - lastRequestAt).nanoseconds / 1_000_000_000
        var flags: String =
            (readsLocally ? "r" : "") + (isSubscriber ? "P" : "") + (tracking == nil ? "" : "t") + (transaction == nil ? "" : "x")
        if entrance == .socket { flags += "U" }
        let counts = [SubscriptionKind.channel, .pattern, .shardChannel].map { subscriptions[$0]?.count ?? 0 }
        let held = heldBytes.waitingRequests + heldBytes.unfinishedRequest
        // Some clients read these fields by their positions in Redis 7.
        return "id=\(id) addr=\(remoteAddress) laddr=\(localAddress) fd=\(id) name=\(name) age=\(age) idle=\(idle)"
            + " flags=\(flags.isEmpty ? "N" : flags) db=\(database.number) sub=\(counts[0]) psub=\(counts[1]) ssub=\(counts[2])"
            + " multi=\(transaction?.requests.count ?? -1) qbuf=\(held) qbuf-free=0 argv-mem=0"
            + " multi-mem=\(transaction?.byteCount ?? 0) rbs=0 rbp=0 obl=0 oll=0 omem=\(heldBytes.replies) tot-mem=\(held + heldBytes.replies)"
            + " events=r cmd=\(lastCommand?.name ?? "NULL") user=\(PrintableText.line(user?.name ?? "default")) redir=\(tracking?.redirect.map { String($0) } ?? "-1")"
            + " resp=\(version.rawValue) lib-name=\(libraryName) lib-ver=\(libraryVersion) watch=\(watched.count)"
    }
}

/// Chooses clients, on whichever event loop they are.
typealias ClientFilter = @Sendable (ClientState) -> Bool
