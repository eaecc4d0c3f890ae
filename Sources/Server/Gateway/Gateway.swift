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

/// Serves Redis clients on one event loop: it holds the state that this loop's connections share, and passes their commands to `service`,
/// which routes them to the shards. A node has one gateway for each event loop. Each is confined to its loop, like its service.
///
/// The target's folders: `Connection` reads a client's requests and writes its replies in order. `Requests` turns a request into an
/// `Action`. `Commands` implements the commands that the gateway defines itself. `Blocking`, `Transactions`, `Scripts` and `PubSub` serve
/// those features of Redis, and `Changes` serves keyspace notifications and client-side caching. `Shared` has the state of all loops, `ACL`
/// the users, `Cluster` and `Sentinel` emulate Redis Cluster and Sentinel, and `Info` and `Timing` collect statistics.
package final class Gateway: LoopMember {
    /// The version of Redis whose commands the gateway offers. Clients adapt their behaviour to it.
    static let redisVersion = "7.2.0"

    package let loop: Loop
    let shared: SharedGateway
    package let eventLoop: any EventLoop
    let service: any CommandService
    package let settings: ClusterSettings
    package let limits: GatewayLimits
    /// This loop's copy of the node-wide options, so that commands read them without a lock.
    private(set) var options: SharedGateway.Options
    package private(set) var hasMonitors = false
    /// Whether this node can't serve, so that its Sentinel emulation sends clients to another node.
    private(set) var sendsClientsToOtherNode: Bool = false
    /// Whether commands may be paused or refused at present. This is cached, since deriving it for each read would copy `options`.
    private(set) var mayHoldBackCommands: Bool = false
    var commandRate = RecentRate()
    /// The address of the client port. If port 0 was configured, this has the assigned port once the server is bound.
    package internal(set) var address: Address
    package internal(set) var counters = GatewayCounters()
    let clock: CommandClock
    let scheduler: ConnectionScheduler
    let info: ServerInfo
    /// The estimated size of a reply on this loop. A new connection starts with it, until it has had replies of its own.
    var replyEstimate: ReplyEstimate
    let admission: Admission
    package internal(set) var users = Users.unrestricted
    /// The text of the cluster file with which the node runs, for nodes that join.
    package var clusterFile = ""
    /// The cluster's `reads`, for `CONFIG GET`. Unlike `settings`, it follows `decree apply`.
    package var readMode: String
    /// An empty array whose storage `withClientDirectory` reuses, so that sending a push allocates no array.
    var sparePushes: [Push] = []
    /// How many more times shards have reported missed changes since all clients' caches were last invalidated for that reason. Nil if that
    /// invalidation was more than 50 ms ago.
    var missedChangesCount: Int?
    package let scripts: ScriptRegistry
    /// Sends a message to the gateways of all other nodes.
    let broadcast: (Broadcast) -> Void
    /// Exchanges published messages with other nodes. Only the first loop's gateway has it. A node without it broadcasts its messages, as
    /// older releases do.
    package var pubSub: PubSubExchange?
    /// Completes `stop` if no connection is left, and so is called each time one closes. Nil until `stop` has been called.
    private var finishStopIfNoConnections: (() -> Void)?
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
        scheduler = ConnectionScheduler(eventLoop: eventLoop, clock: clock, throttleTime: limits.throttleTimeAfterRefusal)
        admission = Admission(limits, loopCount: loop.all.count)
        info = ServerInfo(version: version, startedAt: eventLoop.now)
        scripts = ScriptRegistry(engine: scriptEngine, shared: shared, eventLoop: eventLoop, broadcast: broadcast)
        self.broadcast = broadcast
        self.wallClockMicroseconds = wallClockMicroseconds
        mayHoldBackCommands = options.mayHoldBackCommands
        shared.gateways.add(self, on: loop)
        if !options.keyspaceEvents.isOff { service.reportChanges(true) }
    }

    package var members: PerLoop<Gateway> { shared.gateways }

    /// Adopts the service's new shards, and forgets what is known about scripts, which may now need other shards. This has to follow the
    /// change of the service immediately, before another command runs.
    package func shardsChanged() {
        clock.shardCount = service.shardCount
        scripts.history.removeAll()
        scripts.engine?.shardCount.store(service.shardCount, ordering: .relaxed)
    }

    /// Counts the clients of all event loops.
    package var connectedClients: Int { shared.clientCount.load(ordering: .relaxed) }

    /// Makes every loop reload its copy of the options, and of whether there are tracking clients or monitors. A change of these takes
    /// effect only through this. Each loop reads the newest state, so all loops agree in whichever order they learn of two changes.
    func sharedStateChanged() { onEveryLoop { $0.reloadSharedState() } }

    private func reloadSharedState() {
        options = shared.options.withLock { $0 }
        clock.slowLogSettings = options.slowLog
        sendsClientsToOtherNode = options.sentinel?.sendsClientsAway ?? false
        mayHoldBackCommands = sendsClientsToOtherNode || options.mayHoldBackCommands
        let (isMonitored, isTracked) = shared.clients.withLock { (!$0.monitors.isEmpty, !$0.tracking.modes.isEmpty) }
        hasMonitors = isMonitored
        // Tables report the keys that commands change only while keyspace notifications or a tracking client need them.
        service.reportChanges(!options.keyspaceEvents.isOff || isTracked)
        scheduler.resumePaused()
    }

    // MARK: - Connections

    /// Registers a new connection, and returns its client's state. Returns nil if the node has reached its limit on clients.
    func admit(_ handler: ClientHandler, _ channel: any Channel) -> ClientState? {
        counters.connections += 1
        guard let id = shared.clients.withLock({ $0.add(on: loop.index, countMax: options.clientsMax) }) else {
            counters.rejectedConnections += 1
            return nil
        }
        // The client's end of a Unix socket has no name, so Redis shows the server's for both.
        let remote: SocketAddress? = handler.listenerKind == .socket ? channel.localAddress : channel.remoteAddress
        let client = ClientState(
            id: id, listenerKind: handler.listenerKind, remoteAddress: Self.addressText(remote),
            localAddress: Self.addressText(channel.localAddress),
            connectedAt: eventLoop.now, user: users.anonymousUser)
        shared.clientCount.add(1, ordering: .relaxed)
        handlers[client.id] = handler
        // Another loop may have accepted this connection just before the gateway began to stop, so `stop` has not seen it.
        if finishStopIfNoConnections != nil { handler.stop() }
        return client
    }

    func remove(_ client: ClientState) {
        handlers[client.id] = nil
        shared.clients.withLock { $0.remove(client.id) }
        shared.clientCount.subtract(1, ordering: .relaxed)
        stopMonitoring(client)
        unsubscribeFromAll(client)
        if client.tracking != nil { setTracking(client, nil) }
        scheduler.remove(client.id)
        finishStopIfNoConnections?()
    }

    /// Takes no more requests, sends the outstanding replies (for at most `limits.stopTimeout`), and closes this loop's connections.
    func stop(completion: @escaping (()) -> Void) {
        eventLoop.assertInEventLoop()
        let deadline = eventLoop.assumeIsolated().scheduleTask(in: limits.stopTimeout) { [self] in
            for handler in connections { handler.closeNow() }
        }
        finishStopIfNoConnections = { [unowned self] in
            guard handlers.isEmpty else { return }
            finishStopIfNoConnections = {}
            deadline.cancel()
            completion(())
        }
        for handler in connections { handler.stop() }
        finishStopIfNoConnections?()
    }

    /// Whether the client with this id is connected to this node, on any of its event loops.
    func isConnected(_ id: UInt64) -> Bool { shared.clients.withLock { $0.contains(id) } }

    /// This loop's connections, in the order in which they connected.
    var connections: [ClientHandler] { handlers.sorted { $0.key < $1.key }.map(\.value) }

    /// Returns the time, in microseconds, under which a blocking client is queued at the leader. It is `time`, raised if necessary to be
    /// unique on this node, since leaders tell the clients apart by it.
    func takeUniqueArrivalTime(at time: Int64) -> Int64 {
        shared.lastBlockedArrivalTime.withLock { last in
            last = max(time, last + 1)
            return last
        }
    }

    // MARK: - Pauses

    func pause(for span: TimeAmount, onlyWrites: Bool) {
        eventLoop.assertInEventLoop()
        let until = eventLoop.now + span
        // If a pause is in force already, the later end applies, and pausing all commands wins over pausing only writes.
        shared.options.withLock { $0.pause = (max(until, $0.pause?.until ?? until), onlyWrites && $0.pause?.onlyWrites ?? true) }
        sharedStateChanged()
        eventLoop.assumeIsolated().scheduleTask(deadline: until) { [self] in endPause(dueBy: until) }
    }

    func endPause(dueBy time: NIODeadline = .distantFuture) {
        shared.options.withLock { if let pause = $0.pause, pause.until <= time { $0.pause = nil } }
        sharedStateChanged()
    }

    func isPaused(_ action: Action) -> Bool {
        guard mayHoldBackCommands else { return false }
        if options.awaitsUsers, action.concernsKeys { return true }
        guard let pause = options.pause else { return false }
        return pause.onlyWrites ? action.mayWrite : action.concernsKeys
    }

    private static func addressText(_ address: SocketAddress?) -> String {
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

    /// Returns the request's keys if the shard's leader has to run it as a procedure, and otherwise nil. That is so if the operation can't
    /// go into the log as it is. It is also so within a transaction, which could have so many of these costly operations that it would
    /// stall every replica.
    func keysForProcedure(_ parsed: ParsedCommand, isInTransaction: Bool) -> [Key]? {
        guard parsed.hasProcedureFallback, let operation = parsed.operation else { return nil }
        let isKnownToGroup = service.featureLevel(of: operation.firstKey) >= operation.code.level
        let isSendable = operation.byteCount <= limits.commandBytesMax && !operation.needsProcedure
        return isKnownToGroup && isSendable && !isInTransaction ? nil : operation.routedKeys.all
    }
}

extension SharedGateway.Options {
    fileprivate var mayHoldBackCommands: Bool { pause != nil || awaitsUsers }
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
