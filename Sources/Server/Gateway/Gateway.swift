package import DecreeCommands
package import DecreeLoops
import DecreePaxos
import DecreeRESP
import DecreeReplica
package import DecreeRouting
import DecreeRows
package import DecreeScripting
package import DecreeShardState
package import DecreeSharding
package import NIOCore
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
    package private(set) var hasMonitors = false
    /// The node can't serve, and as a Sentinel it names another one.
    private(set) var namesOtherNode: Bool = false
    /// Whether reads may be paused or refused. Asking `options` would copy them.
    private(set) var holdsBackClients: Bool = false
    var rate = RecentRate()
    /// The port is the real one once the server is bound.
    package internal(set) var address: Address
    package internal(set) var counters = GatewayCounters()
    let clock: CommandClock
    let scheduler: ConnectionScheduler
    let info: ServerInfo
    /// The estimate that a client starts with before its first reply.
    var replyEstimate: ReplyEstimate
    let admission: Admission
    package internal(set) var users = Users.everybody
    /// The text of the cluster file with which the node runs, for nodes that join.
    package var clusterFile = ""
    /// The cluster's `reads`, for `CONFIG GET`. Unlike `settings`, it follows `decree apply`.
    package var readMode: String
    /// Empty. It is kept so that a push allocates no queue.
    var sparePushes: [Push] = []
    /// How often shards have reported missed changes since all caches were emptied for that. Nil if that was not just now.
    var missedChangesCount: Int?
    package let scripts: ScriptRegistry
    /// Sends a message to the gateways of all other nodes.
    let broadcast: (Broadcast) -> Void
    /// Only the first loop has one. A node without one broadcasts its messages, as older releases do.
    package var pubSub: PubSubExchange?
    /// Called after a connection has closed. Nil until the gateway stops.
    private var finishStop: (() -> Void)?
    let parser: CommandParser
    let wallClockMicroseconds: @Sendable () -> UInt64
    private(set) var handlers: [UInt64: ClientHandler] = [:]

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
        readMode = shared.settings.reads.rawValue
        limits = shared.limits
        options = shared.options.withLock { $0 }
        parser = CommandParser(settings, limits, wallClockMicroseconds: wallClockMicroseconds, random: random)
        replyEstimate = ReplyEstimate(valueBytesMax: min(settings.valueBytesMax, 1 << 20))
        clock = CommandClock(
            eventLoop: eventLoop, shared: shared, shardCount: service.shardCount, wallClockMicroseconds: wallClockMicroseconds)
        self.address = address
        scheduler = ConnectionScheduler(eventLoop: eventLoop, clock: clock, throttleTime: limits.refusedTime)
        admission = Admission(limits, loopCount: loop.all.count)
        info = ServerInfo(version: version, startedAt: eventLoop.now)
        scripts = ScriptRegistry(engine: scriptEngine, shared: shared, eventLoop: eventLoop, broadcast: broadcast)
        self.broadcast = broadcast
        self.wallClockMicroseconds = wallClockMicroseconds
        holdsBackClients = options.holdsBackClients
        shared.gateways.add(self, on: loop)
        if !options.keyspaceEvents.isOff { service.reportChanges(true) }
    }

    package var members: PerLoop<Gateway> { shared.gateways }

    /// Has to be called at once when the service has got new shards.
    package func shardsChanged() {
        clock.shardCount = service.shardCount
        scripts.history.removeAll()
        scripts.engine?.shardCount.store(service.shardCount, ordering: .relaxed)
    }

    /// Counts the clients of all event loops.
    package var connectedClients: Int { shared.clientCount.load(ordering: .relaxed) }

    /// Has to be called after a change of the options, or of the tracking clients or monitors. Each loop reads the newest state, so all end up
    /// with the same, in whichever order they learn of two changes.
    func sharedStateChanged() { onEveryLoop { $0.followSharedState() } }

    private func followSharedState() {
        options = shared.options.withLock { $0 }
        clock.slowLog = options.slowLog
        namesOtherNode = options.sentinel?.sendsClientsAway ?? false
        holdsBackClients = namesOtherNode || options.holdsBackClients
        let (isMonitored, isTracked) = shared.clients.withLock { (!$0.monitors.isEmpty, !$0.tracking.modes.isEmpty) }
        hasMonitors = isMonitored
        // Tables report what commands change only while a client needs that.
        service.reportChanges(!options.keyspaceEvents.isOff || isTracked)
        scheduler.resumePaused()
    }

    // MARK: - Connections

    /// Nil if the node has as many clients as it may have.
    func admit(_ handler: ClientHandler, _ channel: any Channel) -> ClientState? {
        counters.connections += 1
        guard let id = shared.clients.withLock({ $0.add(on: loop.index, countMax: options.clientsMax) }) else {
            counters.rejectedConnections += 1
            return nil
        }
        // The client's end of a Unix socket has no name, so Redis shows the server's for both.
        let remote: SocketAddress? = handler.entrance == .socket ? channel.localAddress : channel.remoteAddress
        let client = ClientState(
            id: id, entrance: handler.entrance, remoteAddress: Self.text(remote), localAddress: Self.text(channel.localAddress),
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
        scheduler.remove(client.id)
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

    /// In the order of their arrival.
    var connections: [ClientHandler] { handlers.sorted { $0.key < $1.key }.map(\.value) }

    /// The time at which a client blocks, in microseconds. It is unique on this node, so that leaders can tell the clients apart.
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
        guard holdsBackClients else { return false }
        if options.awaitsUsers, action.concernsKeys { return true }
        guard let pause = options.pause else { return false }
        return pause.onlyWrites ? action.mayWrite : action.concernsKeys
    }

    private static func text(_ address: SocketAddress?) -> String {
        guard let address else { return "" }
        return Address(host: address.ipAddress ?? address.pathname ?? "", port: address.port ?? 0).description
    }
}

extension Gateway {
    func parse(_ command: DataCommand, _ arguments: Arguments, in database: Database) throws(RequestError) -> ParsedCommand {
        try parser.parse(command, arguments, in: database, encodings: options.encodings)
    }

    func storedKeys(_ arguments: Arguments, _ indexes: Range<Int>, in database: Database) throws(RequestError) -> [Key] {
        try indexes.map { (index) throws(RequestError) in database.stored(try parser.name(arguments, index)) }
    }

    /// Nil unless the shard's leader has to run the request as a procedure. It does so for an operation that the log can't take. It also does so
    /// within a transaction, which could have so many of these costly operations that it would stall every replica.
    func keysForProcedure(_ parsed: ParsedCommand, isInTransaction: Bool) -> [Key]? {
        guard parsed.hasProcedureFallback, let operation = parsed.operation else { return nil }
        let isKnownToGroup = service.featureLevel(of: operation.firstKey) >= operation.code.level
        let isSendable = operation.byteCount <= limits.commandBytesMax && !operation.needsProcedure
        return isKnownToGroup && isSendable && !isInTransaction ? nil : operation.routedKeys.all
    }
}

extension SharedGateway.Options {
    fileprivate var holdsBackClients: Bool { pause != nil || awaitsUsers }
}

extension CommandParser {
    package convenience init(
        _ settings: ClusterSettings, _ limits: GatewayLimits, wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        random: @escaping @Sendable () -> UInt64
    ) {
        self.init(
            keyBytesMax: settings.keyBytesMax, valueBytesMax: settings.valueBytesMax, commandBytesMax: limits.commandBytesMax,
            restoredBytesMax: limits.largestCommandBytes,
            searchedMembersMax: limits.searchedMembersMax, wallClockMicroseconds: wallClockMicroseconds, random: random)
    }
}
