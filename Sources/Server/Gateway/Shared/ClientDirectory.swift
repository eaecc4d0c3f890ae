import DecreeInvariants
import DecreeRESP
import DecreeRows
import DecreeShardState
import NIOCore

/// A message to clients that is not the reply to a request.
enum ClientPush {
    /// A message for a set of clients, by their ids. Each event loop that gets it delivers it to those clients that are connected to that
    /// loop.
    case message(Reply, to: Set<UInt64>)
    /// Tells a `CLIENT TRACKING` client to drop these keys from its cache. A nil list means all keys.
    case invalidation([[UInt8]]?, to: UInt64, isRedirected: Bool)
    /// Tells a `CLIENT TRACKING … REDIRECT` client that the client which receives its invalidations has disconnected.
    case trackingRedirectBroken(UInt64, to: UInt64)
    /// Disconnects a subscriber, because a message for it from another node was lost.
    case disconnectAfterLostMessage(to: UInt64)
    /// Closes a reserved connection (one beyond `maxclients`) whose client has not sent a `DECREE` command.
    case closeUnclaimedConnection(to: UInt64)
}

/// All clients of a node: each one's event loop, its subscriptions and tracked keys, and the pushes that wait to be sent to it. One lock
/// guards all of it. So all clients get messages in the same order, and a message reaches exactly the clients that the reply to `PUBLISH`
/// has counted.
struct ClientDirectory {
    var subscriptions = Subscriptions()
    var tracking = ClientTracking()
    var monitorClientIDs: Set<UInt64> = []
    private var eventLoopByClient: [UInt64: Int] = [:]
    /// The clients that have connected beyond `maxclients`.
    private var reservedClientIDs: Set<UInt64> = []
    /// The clients in `reservedClientIDs` that have not sent a `DECREE` command yet, oldest first.
    private var unclaimedClientIDs: [UInt64] = []
    private var lastClientID: UInt64 = 0
    /// The pushes that wait for each event loop, with the size of those that were added since that loop was last notified.
    private var pushQueuesByLoop: [(pushes: [ClientPush], newBytes: Int)]

    init(loopCount: Int) { pushQueuesByLoop = Array(repeating: ([], 0), count: loopCount) }

    func contains(_ client: UInt64) -> Bool { eventLoopByClient[client] != nil }

    /// Registers a client of the event loop `loop`, and returns its new id. A client beyond `clientsMax` gets one of the connections that
    /// are reserved for operators. If those are all in use, it replaces the oldest that has sent no `DECREE` command. Returns nil if none
    /// can be replaced.
    mutating func addClient(on loop: Int, clientsMax: Int, reservedMax: Int) -> (id: UInt64, isReserved: Bool)? {
        let isReserved = eventLoopByClient.count - reservedClientIDs.count >= clientsMax
        if isReserved, reservedClientIDs.count >= reservedMax {
            guard let oldest = unclaimedClientIDs.first, let owner = eventLoopByClient[oldest] else { return nil }
            unclaimedClientIDs.removeFirst()
            enqueue(.closeUnclaimedConnection(to: oldest), byteCount: 0, on: owner)
        }
        lastClientID += 1
        eventLoopByClient[lastClientID] = loop
        if isReserved {
            reservedClientIDs.insert(lastClientID)
            unclaimedClientIDs.append(lastClientID)
        }
        return (lastClientID, isReserved)
    }

    mutating func remove(_ client: UInt64) {
        eventLoopByClient[client] = nil
        if reservedClientIDs.remove(client) != nil { claimReservedConnection(of: client) }
    }

    mutating func claimReservedConnection(of client: UInt64) { unclaimedClientIDs.removeAll { $0 == client } }

    /// Queues a message for this node's subscribers, and returns the number of its subscribers on all nodes. For a message that arrives
    /// late from another node, `time` is when it was published. Clients that subscribed after that are skipped, since they may already have
    /// received it through another node.
    mutating func publish(_ publication: Publication, at time: NIODeadline? = nil) -> Int {
        var count = 0
        for (pattern, subscribers) in subscriptions.matchingSubscribers(of: publication.topic) {
            count += subscribers.count
            var clients = subscribers.localClientIDs
            if let time { clients = clients.filter { subscriptions.wasSubscriber($0, at: time) } }
            guard !clients.isEmpty else { continue }
            let words: [Bytes] =
                if let pattern {
                    [Bytes("pmessage".utf8), pattern, publication.channel, publication.payload]
                } else {
                    [Bytes((publication.isSharded ? "smessage" : "message").utf8), publication.channel, publication.payload]
                }
            send(.push(words.map { .bulk($0) }), to: clients)
        }
        return count
    }

    /// Disconnects the subscribers that should have received a message which was lost between nodes. Each element of `messageLosses` has the
    /// message's channel (nil if it could be any channel) and the time at which it was published.
    mutating func disconnectSubscribers(afterLostMessages messageLosses: [(Topic?, NIODeadline)]) {
        var clients: Set<UInt64> = []
        for (channel, time) in messageLosses {
            clients.formUnion(subscriptions.localSubscriberIDs(of: channel).filter { subscriptions.wasSubscriber($0, at: time) })
        }
        for client in clients.sorted() {
            if let loop = eventLoopByClient[client] { enqueue(.disconnectAfterLostMessage(to: client), byteCount: 0, on: loop) }
        }
    }

    mutating func send(_ message: Reply, to clients: Set<UInt64>) {
        // With at least as many receivers as event loops, queue the message for every loop. Nearly every loop then has a receiver anyway,
        // and looking up each receiver's loop would hold the lock for too long.
        for loop in 0..<pushQueuesByLoop.count
        where clients.count >= pushQueuesByLoop.count || clients.contains(where: { eventLoopByClient[$0] == loop }) {
            enqueue(.message(message, to: clients), byteCount: message.byteCount, on: loop)
        }
    }

    mutating func invalidate(_ keys: [[UInt8]], changedBy writer: UInt64? = nil) {
        for (client, keys) in tracking.takeInvalidations(keys, changedBy: writer) { invalidate(keys, for: client) }
    }

    /// Stops tracking the keys beyond the limit, and invalidates them. As in Redis, each key gets an invalidation message of its own.
    mutating func evictTrackedKeys(beyondLimit keysMax: Int) {
        for key in tracking.keysToEvict(beyondLimit: keysMax) { invalidate([key]) }
    }

    mutating func invalidateAllClientCaches() {
        tracking.stopTrackingAllKeys()
        for client in tracking.modesByClient.keys.sorted() { invalidate(nil, for: client) }
    }

    /// Queues an invalidation of these keys for a client, or for the client to which it redirects. Nil keys mean all keys.
    mutating func invalidate(_ keys: [[UInt8]]?, for client: UInt64) {
        guard let mode = tracking.modesByClient[client], let own = eventLoopByClient[client] else { return }
        let target = mode.redirectClientID ?? client
        guard let loop = eventLoopByClient[target] else {
            return enqueue(.trackingRedirectBroken(target, to: client), byteCount: 0, on: own)
        }
        let byteCount = keys?.reduce(0) { $0 + $1.count } ?? 0
        enqueue(.invalidation(keys, to: target, isRedirected: mode.redirectClientID != nil), byteCount: byteCount, on: loop)
    }

    /// Moves the pushes that are queued for the calling event loop into `pushes`. Calls `tell` for each other loop that has new pushes
    /// queued, so that it fetches them too.
    mutating func takePushes(
        forLoop own: Int, into pushes: inout [ClientPush], notifyOtherLoop tell: (_ loop: Int, _ byteCount: Int) -> Void
    ) {
        invariant(pushes.isEmpty, "the array that becomes the loop's queue is empty")
        swap(&pushQueuesByLoop[own].pushes, &pushes)
        for loop in 0..<pushQueuesByLoop.count where pushQueuesByLoop[loop].newBytes > 0 {
            if loop != own { tell(loop, pushQueuesByLoop[loop].newBytes) }
            pushQueuesByLoop[loop].newBytes = 0
        }
    }

    private mutating func enqueue(_ push: ClientPush, byteCount: Int, on loop: Int) {
        pushQueuesByLoop[loop].pushes.append(push)
        pushQueuesByLoop[loop].newBytes += MemoryLayout<ClientPush>.stride + byteCount
    }
}
