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

/// Serves Redis clients on one event loop. It holds the state that this loop's connections share, and passes their commands to `service`,
/// which routes them to the shards. A node has one gateway for each event loop, and each is used only on its own loop.
///
/// This module's folders:
/// - `Connection` reads a client's requests, and writes its replies in order.
/// - `Requests` turns a request into an `Action`, and `Commands` has the commands that the gateway implements itself.
/// - `Blocking`, `Transactions`, `Scripts`, `PubSub` and `ACL` implement those features of Redis.
/// - `Changes` implements keyspace notifications and client-side caching.
/// - `Cluster` and `Sentinel` emulate Redis Cluster and Redis Sentinel.
/// - `Shared` has the state that all event loops share, and `Info` and `Timing` collect statistics.
package final class Gateway: LoopMember {
    /// The version of Redis whose commands the gateway offers. Clients adapt their behaviour to it.
    static let redisVersion = "7.2.0"
    static let tooManyClientsError = "ERR max number of clients reached"

    package let loop: Loop
    let shared: SharedGatewayState
    package let eventLoop: any EventLoop
    let service: any CommandService
    package let settings: ClusterSettings
    package let limits: GatewayLimits
    /// This loop's copy of the node-wide options, so that commands read them without a lock.
    private(set) var options: SharedGatewayState.RuntimeOptions
    package private(set) var hasMonitors = false
    /// Whether this node currently can't serve commands, and so its emulation of Redis Sentinel directs clients to another node.
    private(set) var isRedirectingClientsAway: Bool = false
    /// Whether commands might have to wait or be refused, for example during `CLIENT PAUSE`. This is cached, since computing it for every
    /// command would copy `options`.
    private(set) var mayPauseOrRefuseCommands: Bool = false
    var commandRate = CommandRateEstimator()
    /// The address of the client port. If port 0 was configured, this has the assigned port once the server is bound.
    package internal(set) var clientPortAddress: Address
    package internal(set) var counters = GatewayCounters()
    let latencyRecorder: CommandLatencyRecorder
    let scheduler: ConnectionScheduler
    let info: ServerInfo
    /// The estimated size of a reply, over all connections of this event loop. It is the initial estimate for a new connection.
    var replySizeEstimate: ReplySizeEstimate
    let admissionControl: AdmissionControl
    package internal(set) var users = Users.unrestricted
    /// The text of the cluster's configuration file, as this node runs it. Nodes that join the cluster fetch it from here.
    package var clusterFileText = ""
    /// The current value of the cluster's `reads` setting, for `CONFIG GET`. It is kept here because `decree apply` can change it, while
    /// `settings` is fixed at startup.
    package var readConsistencyName: String
    /// An empty array whose storage `withClientDirectory` reuses, so that sending a push allocates no array.
    var reusablePushArray: [ClientPush] = []
    /// The number of requests to invalidate all `CLIENT TRACKING` caches that have arrived within 50 ms of the last such invalidation. To
    /// limit the rate, they are combined into one. Nil once those 50 ms have passed.
    var coalescedCacheFlushCount: Int?
    package let scripts: ScriptRegistry
    /// Sends a message to the gateways of all other nodes.
    let broadcast: (Broadcast) -> Void
    /// Exchanges Pub/Sub messages with other nodes. Only the gateway of the first event loop has one.
    package var pubSub: PubSubExchange?
    /// A closure that completes the shutdown if no connection is left. It is called each time a connection closes. Nil before `stop`.
    private var completeShutdownIfIdle: (() -> Void)?
    private var isIdleCheckScheduled = false
    private var clientPauseTimer: Scheduled<Void>?
    let parser: CommandParser
    let wallClockMicroseconds: @Sendable () -> UInt64
    private(set) var handlersByClientID: [UInt64: ClientHandler] = [:]

    /// `version` is the version of Decree, not of Redis. `wallClockMicroseconds` returns the Unix time in microseconds, as `TIME` reports
    /// it.
    package init(
        loop: Loop, shared: SharedGatewayState, service: any CommandService,
        clientPortAddress: Address, version: String, wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        scriptEngine: ScriptEngine? = nil, broadcast: @escaping (Broadcast) -> Void = { _ in },
        random: @escaping @Sendable () -> UInt64 = { .random(in: .min ... .max) }
    ) {
        self.loop = loop
        self.shared = shared
        self.service = service
        eventLoop = loop.eventLoop
        settings = shared.settings
        readConsistencyName = (shared.settings.reads ?? .byDefault()).rawValue
        limits = shared.limits
        options = shared.options.withLock { $0 }
        parser = CommandParser(settings, limits, wallClockMicroseconds: wallClockMicroseconds, random: random)
        replySizeEstimate = ReplySizeEstimate(valueBytesMax: min(settings.valueBytesMax, 1 << 20))
        latencyRecorder = CommandLatencyRecorder(
            eventLoop: eventLoop, shared: shared, shardCount: service.shardCount, wallClockMicroseconds: wallClockMicroseconds)
        self.clientPortAddress = clientPortAddress
        scheduler = ConnectionScheduler(eventLoop: eventLoop, latencyRecorder: latencyRecorder, throttleDuration: limits.busyReplyBackoff)
        admissionControl = AdmissionControl(limits, loopCount: loop.all.count)
        info = ServerInfo(decreeVersion: version, startedAt: eventLoop.now)
        scripts = ScriptRegistry(engine: scriptEngine, shared: shared, eventLoop: eventLoop, broadcast: broadcast)
        self.broadcast = broadcast
        self.wallClockMicroseconds = wallClockMicroseconds
        mayPauseOrRefuseCommands = options.mayPauseCommands
        shared.gateways.add(self, on: loop)
        if !options.keyspaceEvents.publishesNoEvents { service.setKeyChangeReporting(true) }
        scheduleIdleCheckIfNeeded()
    }

    package var members: PerLoop<Gateway> { shared.gateways }

    /// Updates the gateway after the shards' key ranges have changed. It also forgets how scripts have behaved, since their keys may now
    /// lie in other shards. It must be called right after `service` has the new shards, before another command runs.
    package func handleShardMapChange() {
        latencyRecorder.shardCount = service.shardCount
        scripts.runHistory.removeAll()
        scripts.engine?.shardCount.store(service.shardCount, ordering: .relaxed)
    }

    package var connectedClientCount: Int { shared.clientCount.load(ordering: .relaxed) }

    package var clientsMax: Int { options.clientsMax }

    /// Makes every event loop refresh what it caches of the node-wide state: the options, and whether any client uses `CLIENT TRACKING` or
    /// `MONITOR`. It must be called after each change to these. Every loop reads the latest state, so the order of concurrent calls does
    /// not matter.
    func sharedStateChanged() { onEveryLoop { $0.reloadSharedState() } }

    private func reloadSharedState() {
        options = shared.options.withLock { $0 }
        latencyRecorder.slowLogSettings = options.slowLog
        isRedirectingClientsAway = options.sentinel?.redirectsClientsToOtherNodes ?? false
        mayPauseOrRefuseCommands = isRedirectingClientsAway || options.mayPauseCommands
        let (isMonitored, isTracked) = shared.clients.withLock { (!$0.monitorClientIDs.isEmpty, !$0.tracking.modesByClient.isEmpty) }
        hasMonitors = isMonitored
        // Ask the shards to report changed keys only while keyspace notifications are on, or a client uses `CLIENT TRACKING`.
        service.setKeyChangeReporting(!options.keyspaceEvents.publishesNoEvents || isTracked)
        scheduler.resumePausedConnections()
        scheduleEndOfClientPause()
        scheduleIdleCheckIfNeeded()
    }

    // MARK: - Client connections

    /// Registers a new connection, and returns its client's state. Returns nil if the node has reached its limit on clients, and has
    /// no reserved connection left.
    func admitClient(_ handler: ClientHandler, _ channel: any Channel) -> ClientState? {
        counters.connectionsReceived += 1
        let added = withClientDirectory {
            $0.addClient(on: loop.index, clientsMax: options.clientsMax, reservedMax: limits.reservedConnectionsMax)
        }
        guard let (id, isReserved) = added else {
            counters.connectionsOverClientLimit += 1
            return nil
        }
        // The client's end of a Unix socket has no address. Like Redis, show the server's socket path as the remote address too.
        let remote = handler.listenerKind == .socket ? channel.localAddress : channel.remoteAddress
        let client = ClientState(
            id: id, listenerKind: handler.listenerKind, remoteAddress: Self.addressText(remote),
            localAddress: Self.addressText(channel.localAddress),
            connectedAt: eventLoop.now, user: users.unauthenticatedClientUser)
        client.isOnReservedConnection = isReserved
        shared.clientCount.add(1, ordering: .relaxed)
        handlersByClientID[client.id] = handler
        // If the gateway is shutting down, stop this connection too. It was accepted just before the shutdown began, and so `stop` has
        // missed it.
        if completeShutdownIfIdle != nil { handler.closeGracefully() }
        return client
    }

    func remove(_ client: ClientState) {
        handlersByClientID[client.id] = nil
        shared.clients.withLock { $0.remove(client.id) }
        shared.clientCount.subtract(1, ordering: .relaxed)
        stopMonitoring(client)
        unsubscribeFromAll(client)
        if client.tracking != nil { setTracking(client, nil) }
        scheduler.removeClient(client.id)
        completeShutdownIfIdle?()
    }

    /// Schedules a check for idle clients in one second, if the idle `timeout` is set and no check is scheduled yet.
    private func scheduleIdleCheckIfNeeded() {
        guard options.idleTimeoutSeconds > 0, !exchange(&isIdleCheckScheduled, with: true) else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { [weak self] in self?.closeIdleClients() }
    }

    private func closeIdleClients() {
        isIdleCheckScheduled = false
        guard options.idleTimeoutSeconds > 0 else { return }
        let now = eventLoop.now
        let timeout = TimeAmount.seconds(Int64(options.idleTimeoutSeconds))
        let idle = handlersByClientID.values.filter { $0.idleSince.map { now - $0 > timeout } ?? false }
        // As in Redis, the idle timeout does not apply to a `MONITOR` client, which only listens.
        let monitors = hasMonitors ? shared.clients.withLock { $0.monitorClientIDs } : []
        for handler in idle {
            guard let client = handler.client, !monitors.contains(client.id) else { continue }
            counters.disconnectsForIdleness += 1
            handler.closeGracefully()
        }
        scheduleIdleCheckIfNeeded()
    }

    /// Stops accepting requests, sends the outstanding replies (for at most `limits.shutdownTimeout`), and closes this loop's connections.
    func stop(completion: @escaping (()) -> Void) {
        eventLoop.assertInEventLoop()
        let deadline = eventLoop.assumeIsolated().scheduleTask(in: limits.shutdownTimeout) { [self] in
            for handler in connections { handler.closeNow() }
        }
        completeShutdownIfIdle = { [unowned self] in
            guard handlersByClientID.isEmpty else { return }
            completeShutdownIfIdle = {}
            deadline.cancel()
            completion(())
        }
        for handler in connections { handler.closeForShutdown() }
        completeShutdownIfIdle?()
    }

    func isClientConnected(_ id: UInt64) -> Bool { shared.clients.withLock { $0.contains(id) } }

    /// This loop's connections, in the order in which they connected.
    var connections: [ClientHandler] { handlersByClientID.sorted { $0.key < $1.key }.map(\.value) }

    /// Returns the timestamp, in microseconds, by which the leader orders and identifies a client that blocks, as in `BLPOP`. It is `time`,
    /// increased if necessary so that no two blocking commands of this node get the same one.
    func uniqueBlockingTimestamp(notBefore time: Int64) -> Int64 {
        shared.lastBlockingStartMicroseconds.withLock { last in
            last = max(time, last + 1)
            return last
        }
    }

    // MARK: - `CLIENT PAUSE`

    func pauseClients(for span: TimeAmount, onlyWrites: Bool) {
        eventLoop.assertInEventLoop()
        let until = eventLoop.now + span
        // If a pause is in force already, the later end applies, and pausing all commands wins over pausing only writes.
        shared.options.withLock {
            $0.clientPause = (max(until, $0.clientPause?.until ?? until), onlyWrites && $0.clientPause?.onlyWrites ?? true)
        }
        sharedStateChanged()
    }

    private func scheduleEndOfClientPause() {
        clientPauseTimer.take()?.cancel()
        guard let until = options.clientPause?.until else { return }
        clientPauseTimer = eventLoop.assumeIsolated().scheduleTask(deadline: until) { [self] in endClientPause(ifExpiredAt: until) }
    }

    func endClientPause(ifExpiredAt time: NIODeadline = .distantFuture) {
        shared.options.withLock { if let pause = $0.clientPause, pause.until <= time { $0.clientPause = nil } }
        sharedStateChanged()
    }

    func shouldPause(_ action: Action) -> Bool {
        guard mayPauseOrRefuseCommands else { return false }
        if options.awaitsACLUsersFromCluster, action.needsClusterUsers { return true }
        guard let pause = options.clientPause else { return false }
        return pause.onlyWrites ? action.mayWrite : action.mayReadOrWriteData
    }

    private static func addressText(_ address: SocketAddress?) -> String {
        guard let address else { return "" }
        return Address(host: address.ipAddress ?? address.pathname ?? "", port: address.port ?? 0).description
    }
}

extension Gateway {
    func parse(_ command: DataCommand, _ arguments: Arguments, in database: Database) throws(RequestError) -> ParsedCommand {
        try parser.parse(command, arguments, in: database, encodings: options.encodingThresholds)
    }

    func databaseQualifiedKeys(_ arguments: Arguments, _ indexes: Range<Int>, in database: Database) throws(RequestError) -> [Key] {
        try indexes.map { (index) throws(RequestError) in database.stored(try parser.name(arguments, index)) }
    }

    /// Returns the command's keys if the shard's leader has to run it like a script (as a procedure), and nil otherwise. Only costly
    /// commands with `hasProcedureFallback` run that way. They do so if they are too large for the shard's log, or are inside a
    /// transaction, where many of them could stall every replica.
    func keysIfMustRunAsProcedure(_ parsed: ParsedCommand, isInTransaction: Bool) -> [Key]? {
        guard parsed.hasProcedureFallback, let operation = parsed.operation else { return nil }
        let isSendable = operation.byteCount <= limits.commandBytesMax && !operation.needsProcedure
        return isSendable && !isInTransaction ? nil : operation.routedKeys.all
    }
}

extension SharedGatewayState.RuntimeOptions {
    fileprivate var mayPauseCommands: Bool { clientPause != nil || awaitsACLUsersFromCluster }
}

extension CommandParser {
    package convenience init(
        _ settings: ClusterSettings, _ limits: GatewayLimits, wallClockMicroseconds: @escaping @Sendable () -> UInt64,
        random: @escaping @Sendable () -> UInt64
    ) {
        self.init(
            keyBytesMax: settings.keyBytesMax, valueBytesMax: settings.valueBytesMax, commandBytesMax: limits.commandBytesMax,
            restoredBytesMax: limits.commandBytesHardMax,
            geoCandidatesMax: limits.geoSearchExaminedMembersMax, wallClockMicroseconds: wallClockMicroseconds, random: random)
    }
}
