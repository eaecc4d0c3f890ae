package import KeyValue
package import Loops
package import NIOCore
import Paxos
import Replica
package import Routing
package import Sharding
import Synchronization

/// The state that the connections of one event loop share. Confined to that loop, like the service.
package final class Gateway: LoopMember {
    /// The version of Redis whose commands the gateway offers. Clients adapt their behaviour to it.
    static let redisVersion = "7.2.0"

    package let loop: Loop
    let shared: SharedGateway
    package let eventLoop: any EventLoop
    let service: any CommandService
    package let settings: ClusterSettings
    package let limits: GatewayLimits
    /// Copies of what is shared, which commands read without a lock.
    private(set) var options: SharedGateway.Options
    private(set) var hasMonitors = false
    /// The port is the real one once the server is bound.
    package internal(set) var address: Address
    package internal(set) var counters = GatewayCounters()
    let clock: CommandClock
    var isCountingKeys = false
    /// The estimate that a client starts with before its first reply.
    var replyEstimate: ReplyEstimate
    package internal(set) var users = Users.everybody
    /// The text of the cluster file with which the node runs, for nodes that join.
    package var clusterFile = ""
    /// Empty. It is kept so that a push allocates no queue.
    var sparePushes: [Push] = []
    /// Nil where no scripts can run.
    let scriptEngine: ScriptEngine?
    /// The other nodes that this one has streams with.
    var connectedNodes: Set<NodeID> = []
    /// The hashes of the scripts that other nodes have yet to be sent.
    var unsharedScripts: ArraySlice<[UInt8]> = []
    /// Sends a message to the gateways of all other nodes.
    let broadcast: (Broadcast) -> Void
    /// Called after a connection has closed. Nil until the gateway stops.
    private var finishStop: (() -> Void)?
    let parser: CommandParser
    let wallClockMicroseconds: @Sendable () -> UInt64
    let version: String
    let startedAt: NIODeadline
    private(set) var handlers: [UInt64: ClientHandler] = [:]
    private var waitingForTurn: [ClientHandler] = []
    private var refused: [ClientHandler] = []
    private var goingLast: [ClientHandler] = []
    /// Who waits for the end of `CLIENT PAUSE`.
    private var paused: [ClientHandler] = []
    private var waitingForRoom: [UInt64: ClientHandler] = [:]

    /// `version` is Decree's own; `wallClockMicroseconds` counts since 1970, for `TIME`.
    package init(
        loop: Loop, shared: SharedGateway, service: any CommandService,
        address: Address, version: String, wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        scriptEngine: ScriptEngine? = nil, broadcast: @escaping (Broadcast) -> Void = { _ in },
        random: @escaping @Sendable () -> UInt64 = { .random(in: .min ... .max) }
    ) {
        self.loop = loop
        self.shared = shared
        self.service = service
        eventLoop = loop.eventLoop
        settings = shared.settings
        limits = shared.limits
        options = shared.options.withLock { $0 }
        parser = CommandParser(settings: settings, limits: limits, wallClockMicroseconds: wallClockMicroseconds, random: random)
        replyEstimate = ReplyEstimate(valueBytesMax: settings.valueBytesMax)
        clock = CommandClock(
            eventLoop: eventLoop, shared: shared, shardCount: service.shardCount, wallClockMicroseconds: wallClockMicroseconds)
        self.address = address
        self.version = version
        self.scriptEngine = scriptEngine
        self.broadcast = broadcast
        self.wallClockMicroseconds = wallClockMicroseconds
        startedAt = eventLoop.now
        shared.gateways.add(self, on: loop)
        if !options.keyspaceEvents.isOff { service.reportChanges(true) }
    }

    package var members: PerLoop<Gateway> { shared.gateways }

    /// Has to be called at once when the service has got new shards.
    package func shardsChanged() {
        clock.shardCount = service.shardCount
        scriptEngine?.shardCount.store(service.shardCount, ordering: .relaxed)
    }

    /// Of the whole node.
    package var connectedClients: Int { shared.clientCount.load(ordering: .relaxed) }

    /// Has to be called after a change of the options, or of who tracks keys or monitors. Each loop reads the newest state, so all end up
    /// with the same, in whichever order they learn of two changes.
    func sharedStateChanged() { onEveryLoop { $0.followSharedState() } }

    private func followSharedState() {
        options = shared.options.withLock { $0 }
        clock.slowLog = options.slowLog
        let (isMonitored, isTracked) = shared.clients.withLock { (!$0.monitors.isEmpty, !$0.tracking.modes.isEmpty) }
        hasMonitors = isMonitored
        // Tables report what commands change only while somebody wants to know.
        service.reportChanges(!options.keyspaceEvents.isOff || isTracked)
        // Those whom a pause still concerns will wait again.
        let handlers = paused
        paused = []
        for handler in handlers { handler.requestTurn() }
    }

    // MARK: - Connections

    /// Nil if the node has as many clients as it may have.
    func admit(_ handler: ClientHandler, _ channel: any Channel) -> ClientState? {
        counters.connections += 1
        guard let id = shared.clients.withLock({ $0.add(on: loop.index, countMax: options.clientsMax) }) else {
            counters.rejectedConnections += 1
            return nil
        }
        let client = ClientState(
            id: id, remoteAddress: Self.text(channel.remoteAddress), localAddress: Self.text(channel.localAddress),
            connectedAt: eventLoop.now, user: users.unnamed)
        shared.clientCount.add(1, ordering: .relaxed)
        handlers[client.id] = handler
        // Another loop may have accepted it just before the stop.
        if finishStop != nil { handler.stop() }
        return client
    }

    func remove(_ client: ClientState) {
        handlers[client.id] = nil
        shared.clients.withLock { $0.remove(client.id) }
        shared.clientCount.subtract(1, ordering: .relaxed)
        stopMonitoring(client)
        unsubscribeFromAll(client)
        if client.tracking != nil { track(client, nil) }
        waitingForRoom[client.id] = nil
        finishStop?()
    }

    /// Takes no more requests, sends the outstanding replies (for at most `limits.stopTime`), and closes this loop's connections.
    func stop(completion: @escaping (()) -> Void) {
        let deadline = eventLoop.assumeIsolated().scheduleTask(in: limits.stopTime) { [self] in
            for handler in connections { handler.closeNow() }
        }
        finishStop = { [unowned self] in
            guard handlers.isEmpty else { return }
            finishStop = {}
            deadline.cancel()
            completion(())
        }
        for handler in connections { handler.stop() }
        finishStop?()
    }

    /// On any loop.
    func isConnected(_ id: UInt64) -> Bool { shared.clients.withLock { $0.contains(id) } }

    func connection(_ id: UInt64) -> ClientHandler? { handlers[id] }

    /// In the order of their arrival.
    var connections: [ClientHandler] { handlers.sorted { $0.key < $1.key }.map(\.value) }

    func listClients(where isWanted: @escaping ClientFilter = { _ in true }) -> Action {
        .gathering { reply in
            gather { gateway in
                gateway.handlers.values.compactMap(\.client).filter(isWanted).map { (id: $0.id, text: $0.line(at: gateway.eventLoop.now)) }
            } completion: { lines in
                reply(.verbatim(lines.joined().sorted { $0.id < $1.id }.map { $0.text + "\n" }.joined()))
            }
        }
    }

    /// Gives a connection a turn after the event loop's current work, so that many answers of one tick leave in one flush.
    func requestTurn(for handler: ClientHandler) {
        waitingForTurn.append(handler)
        guard waitingForTurn.count == 1 else { return }
        eventLoop.assumeIsolated().execute { [self] in
            clock.turnBegins()
            let handlers = waitingForTurn
            waitingForTurn = []
            for handler in handlers { handler.turn() }
        }
    }

    func answered(_ command: CommandUnderway?, _ client: ClientState?) {
        if let command { clock.answered(command, client, isTurnAhead: !waitingForTurn.isEmpty) }
    }

    /// Gives a connection a turn after the event loop has read what other clients have sent. The loop reads only when no other work is
    /// ready, so the turn has to be scheduled for later.
    func letOthersGoFirst(_ handler: ClientHandler) {
        goingLast.append(handler)
        guard goingLast.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(1)) { [self] in
            let handlers = goingLast
            goingLast = []
            for handler in handlers { handler.turn() }
        }
    }

    /// Pauses a connection whose commands were refused. Connections that are refused soon after each other continue together.
    func letWait(_ handler: ClientHandler) {
        refused.append(handler)
        guard refused.count == 1 else { return }
        eventLoop.assumeIsolated().scheduleTask(in: limits.refusedTime) { [self] in
            let handlers = refused
            refused = []
            for handler in handlers { handler.hasWaited() }
        }
    }

    /// When a client begins to wait, in microseconds: for each another moment, so that leaders can tell them apart.
    func arrival(at time: Int64) -> Int64 {
        shared.lastArrival.withLock { last in
            last = max(time, last + 1)
            return last
        }
    }

    // MARK: - Pauses

    func pause(for span: TimeAmount, onlyWrites: Bool) {
        let until = eventLoop.now + span
        // The longer and the stricter of two pauses holds.
        shared.options.withLock { $0.pause = (max(until, $0.pause?.until ?? until), onlyWrites && $0.pause?.onlyWrites ?? true) }
        sharedStateChanged()
        eventLoop.assumeIsolated().scheduleTask(deadline: until) { [self] in endPause(dueBy: until) }
    }

    func endPause(dueBy time: NIODeadline = .distantFuture) {
        shared.options.withLock { if let pause = $0.pause, pause.until <= time { $0.pause = nil } }
        sharedStateChanged()
    }

    func pauses(_ action: Action) -> Bool {
        guard let pause = options.pause else { return false }
        return pause.onlyWrites ? action.mayWrite : action.concernsKeys
    }

    func letWaitForPause(_ handler: ClientHandler) { paused.append(handler) }

    // MARK: - Memory held for clients

    /// Whether a client may get another `byteCount` bytes of replies, while `own` bytes are held for it already. The last third of the
    /// limit is for clients that hold little.
    func hasRoom(for byteCount: Int, besides own: Int) -> Bool {
        let bytes = waitingReplyBytes + byteCount
        return bytes <= shared.waitingReplies.bytesMax
            || bytes <= limits.outputBytesMax && own + byteCount <= limits.outputBytesMax / max(connectedClients, 1)
    }

    var waitingReplyBytes: Int { shared.waitingReplyBytes.load(ordering: .relaxed) }
    var unfinishedBytes: Int { shared.unfinishedBytes.load(ordering: .relaxed) }

    func count(_ held: HeldBytes, insteadOf earlier: HeldBytes) {
        shared.unfinishedBytes.add(held.unfinishedRequest - earlier.unfinishedRequest, ordering: .relaxed)
        shared.waitingReplyBytes.add(held.replies - earlier.replies, ordering: .relaxed)
        let hasReplyRoom = shared.waitingReplies.count(
            held.replies + held.expectedReplies, insteadOf: earlier.replies + earlier.expectedReplies)
        let hasRequestRoom = shared.waitingRequests.count(held.waitingRequests, insteadOf: earlier.waitingRequests)
        if hasReplyRoom || hasRequestRoom { onEveryLoop { $0.roomHasCome() } }
    }

    private func roomHasCome() {
        let handlers = waitingForRoom.values
        waitingForRoom = [:]
        for handler in handlers { handler.requestTurn() }
    }

    /// Gives a connection a turn once there is room again.
    func letWaitForRoom(_ handler: ClientHandler) {
        if let client = handler.client { waitingForRoom[client.id] = handler }
    }

    private static func text(_ address: SocketAddress?) -> String {
        guard let address else { return "" }
        return Address(host: address.ipAddress ?? "", port: address.port ?? 0).description
    }
}
