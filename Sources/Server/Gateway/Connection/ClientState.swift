import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore

/// The state of one connection, including the settings that its client has chosen.
final class ClientState {
    /// The client's id, as in `CLIENT ID`. A node numbers its connections from 1.
    let id: UInt64
    let remoteAddress: String
    let localAddress: String
    let listenerKind: ListenerKind
    var roleReportingState = ClientRoleReporter.ConnectionState()

    /// Whether the client has connected beyond `maxclients`, and so may only log in and send `DECREE` commands.
    var isOnReservedConnection = false
    /// Whether the client has sent an authorized `DECREE` command over its reserved connection, and so may keep that connection.
    var hasClaimedReservedConnection = false

    let connectedAt: NIODeadline
    var lastRequestAt: NIODeadline
    var lastCommand: CommandSpecification?
    var protocolVersion = ProtocolVersion.resp2
    var name = ""
    var clientLibraryName = ""
    var clientLibraryVersion = ""
    /// The size of the client's buffered requests and unsent replies. Amounts that are too small to count against the node's limits are
    /// left at 0.
    var memoryUsage = ClientMemoryUsage()
    var database = Database.first
    /// The database that the next request applies to. Within `MULTI`, this is the one chosen by the last queued `SELECT`, if there is one.
    var databaseForNextRequest: Database { transaction?.databaseForNextRequest ?? database }
    /// Whether the client has sent `READONLY`, which lets this datacenter's replica answer its reads.
    var readsFromLocalReplica = false
    var replyMode = ReplyMode.on
    /// The ACL user that the client acts as. Nil if authentication is required and has not happened yet.
    var user: User? { didSet { skipsACLChecks = listenerKind != .sentinel && user?.isUnrestricted == true } }
    /// Whether the client may run every command, so that access checks can be skipped: its user has all rights, and it has not connected to
    /// the Sentinel port.
    private(set) var skipsACLChecks: Bool
    /// The name of the user whose ACL rules the client's scripts have to obey. Nil if the client may do everything.
    var userNameForACLChecks: [UInt8]? { skipsACLChecks ? nil : Array((user?.name ?? "").utf8) }
    /// Whether the client has authenticated as a configured ACL user. It stays false on a node that has no users configured.
    var hasAuthenticated = false

    /// Whether the client wants replies, as set by `CLIENT REPLY`.
    enum ReplyMode: Hashable {
        case on, off
        /// After `CLIENT REPLY SKIP`: the given number of following commands get no reply.
        case skippingNextReplies(Int)
    }

    /// Returns whether `CLIENT REPLY` suppresses the reply to the command that begins now, and counts that command as skipped.
    func takeShouldSuppressReply() -> Bool {
        switch replyMode {
        case .on: return false
        case .off: return true
        case .skippingNextReplies(let count):
            replyMode = count > 1 ? .skippingNextReplies(count - 1) : .on
            return true
        }
    }

    /// The commands that the client has queued since `MULTI`. Nil outside a transaction.
    var transaction: QueuedTransaction?
    /// The keys that the client watches, each with the version that it had at the `WATCH`.
    private(set) var watchedKeyVersions: [WatchedKey] = []
    private var watchedKeys: Set<Key> = []
    /// The total size of the watched keys, including those of a `WATCH` that has no answer yet.
    var watchedKeyBytes: Int = 0
    /// Increases each time the client's watched keys are cleared. It lets a late answer to an earlier `WATCH` be recognized and ignored.
    private(set) var watchGeneration = 0

    /// The names of the channels and patterns that the client has subscribed to.
    var subscriptions: [SubscriptionKind: Set<[UInt8]>] = [:]
    var tracking: ClientTracking.Mode?

    /// The last `XREADGROUP` that was run once without blocking to register its consumer with the group, and the time of that run. A
    /// repetition of the command within a second skips the registration.
    var lastConsumerRegistration: (command: Command, at: NIODeadline)?

    var isSubscriber: Bool { !subscriptions.isEmpty && subscriptions.values.contains { !$0.isEmpty } }

    /// The count in a reply to `SUBSCRIBE` and its relatives. As in Redis, channels and patterns count together, and shard channels
    /// separately.
    func subscriptionCount(reportedFor kind: SubscriptionKind) -> Int {
        if kind == .shardChannel { return subscriptions[.shardChannel]?.count ?? 0 }
        return (subscriptions[.channel]?.count ?? 0) + (subscriptions[.pattern]?.count ?? 0)
    }

    /// Adds the keys of a `WATCH`, with the versions that the shards have reported. `number` is the `watchGeneration` at the time of that
    /// `WATCH`: if the watched keys were cleared since, nothing is added. A key that is watched already keeps its earlier version.
    func addWatchedKeys(_ keys: [WatchedKey], generation number: Int) {
        guard number == watchGeneration else { return }
        for key in keys where watchedKeys.insert(key.key).inserted { watchedKeyVersions.append(key) }
    }

    func clearWatchedKeys() {
        watchedKeyVersions = []
        watchedKeys = []
        watchedKeyBytes = 0
        watchGeneration += 1
    }

    init(id: UInt64, listenerKind: ListenerKind, remoteAddress: String, localAddress: String, connectedAt: NIODeadline, user: User?) {
        self.user = user
        self.listenerKind = listenerKind
        skipsACLChecks = listenerKind != .sentinel && user?.isUnrestricted == true
        self.id = id
        self.remoteAddress = remoteAddress
        self.localAddress = localAddress
        self.connectedAt = connectedAt
        lastRequestAt = connectedAt
    }

    /// Implements `RESET`: returns to the state of a new connection. As in Redis, the client library's name and version are kept.
    func reset() {
        protocolVersion = .resp2
        name = ""
        database = .first
        readsFromLocalReplica = false
        replyMode = .on
        transaction = nil
        hasAuthenticated = false
        clearWatchedKeys()
    }

    /// Returns this client's line in the reply to `CLIENT LIST`.
    func clientListLine(at now: NIODeadline) -> String {
        let age = (now - connectedAt).nanoseconds / 1_000_000_000
        let idle = (now - lastRequestAt).nanoseconds / 1_000_000_000
        var flags: String =
            (readsFromLocalReplica ? "r" : "") + (isSubscriber ? "P" : "") + (tracking == nil ? "" : "t") + (transaction == nil ? "" : "x")
        if listenerKind == .socket { flags += "U" }
        let counts = [SubscriptionKind.channel, .pattern, .shardChannel].map { subscriptions[$0]?.count ?? 0 }
        let held = memoryUsage.bufferedRequestBytes + memoryUsage.incompleteRequestBytes
        // Keep the fields in the order of Redis 7, because some clients parse this line by position.
        return "id=\(id) addr=\(remoteAddress) laddr=\(localAddress) fd=\(id) name=\(name) age=\(age) idle=\(idle)"
            + " flags=\(flags.isEmpty ? "N" : flags) db=\(database.number) sub=\(counts[0]) psub=\(counts[1]) ssub=\(counts[2])"
            + " multi=\(transaction?.requests.count ?? -1) qbuf=\(held) qbuf-free=0 argv-mem=0"
            + " multi-mem=\(transaction?.requestByteCount ?? 0) rbs=0 rbp=0 obl=0 oll=0 omem=\(memoryUsage.unsentReplyBytes) tot-mem=\(held + memoryUsage.unsentReplyBytes)"
            + " events=r cmd=\(lastCommand?.name ?? "NULL") user=\(PrintableText.line(user?.name ?? "default")) redir=\(tracking?.redirectClientID.map { String($0) } ?? "-1")"
            + " resp=\(protocolVersion.rawValue) lib-name=\(clientLibraryName) lib-ver=\(clientLibraryVersion) watch=\(watchedKeyVersions.count)"
    }
}

/// A predicate that selects clients. It runs on each client's own event loop.
typealias ClientFilter = @Sendable (ClientState) -> Bool
