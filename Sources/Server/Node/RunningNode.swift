package import DecreeClusterFile
import DecreeGateway
import DecreeNodeDirectory
package import DecreeReplica
import DecreeScripting
package import DecreeShardState
import DecreeSQLite
package import DecreeSharding
import DecreeStatus
import Foundation
package import Logging
import Synchronization
package import DecreePaxos

/// A node whose files and ports are open.
package final class RunningNode: Sendable {
    package let settings: ClusterSettings
    private let requests: MapFollowerQueue
    private let storage: NodeStorage
    private let runtime: NodeRuntimeHandle
    let start: StartReport
    private let mapFollowerTask: Task<Void, Never>
    private let mapPollerTask: Task<Void, Never>
    private let accessFilesWatchTask: Task<Void, Never>
    private let log: Logger
    private let isStopped = Atomic<Bool>(false)

    /// Starts the node. `manager` is notified of the shards that the node leads. Without `control`, the node can't restart for new
    /// settings, and keeps running after its removal. The default for `eventLoops` depends on the core count.
    package init(
        configurationPath: String, nodeName: String, directory: String, eventLoops: Int? = nil, manager: ServiceManager? = nil, log: Logger,
        control: ProcessControl? = nil, login: PasswordPolicy = .decidedByClusterFile, processStartedAt: Instant? = nil
    ) async throws(ExitFailure) {
        let start = StartReport(beginningAt: processStartedAt ?? BootClock.now, manager: manager, log: log)
        self.start = start
        let loopCount = eventLoops ?? LoopPlacement.defaultCount()
        try Self.validate(loopCount: loopCount)
        let openFiles = OpenFileBudget.withRaisedLimit()
        let clusterFileStamp = FileStamp(configurationPath)
        let configuration = try NodeConfiguration(path: configurationPath, nodeName: nodeName, directory: directory)
        let cluster = configuration.cluster
        let node = configuration.node
        let (access, usersInFiles) = try AccessFiles.read(configurationPath, cluster, node)
        let hasMap = configuration.copy != nil
        let leftovers = LeftoverReplicas(configuration)
        let knownChanges = try NodeUsers.readStoredChanges(in: directory)
        let isNew = knownChanges == nil || NodeUsers.isNew(directory, hasMap: hasMap)
        let userChanges = knownChanges ?? ACLUserChanges()
        if cluster.nodes.count == 1, let knownChanges { try UsersVersion(in: directory).checkNotNewer(by: knownChanges.version) }
        let users = userChanges.applied(to: usersInFiles)
        let protections = ProtectionMarkers(directory: directory)
        if login != .allowsNoPassword { try protections.checkUsers(files: usersInFiles, users: users) }
        try protections.checkEncryption(cluster.encryption, users: users)
        let passwordGuard = PasswordGuard(cluster, login: login)
        try passwordGuard.checkRunning(with: usersInFiles, users: users)
        let groups = NodeGroups(cluster, LoopPlacement(count: loopCount, cluster, node: node.id))
        let mailboxes = (0..<loopCount).map { _ in StorageMailbox() }
        try StartCheck.requireFreePorts(of: node, in: cluster, directory: directory)
        // Storage's pools take as many threads as they can get, so reserve some for the event loops, the HTTP port and Dispatch.
        let storage = try ThreadReservation.withReservedThreads(loopCount + 1 + ThreadReservation.dispatchThreadCount) {
            () throws(ExitFailure) in
            try NodeStorage(directory: directory, groups: groups, node: node, mailboxes: mailboxes, start: start, log: log)
        }
        log.notice("decree \(Version.text): node \(node.name) (\(node.datacenter)) of cluster \(cluster.name), data in \(directory)")
        storage.logReplicaState(cluster, to: log)
        for problem in SecretFiles.restrictPermissions(in: directory, socket: node.socket) { log.warning("\(problem)") }
        do { try DirectoryClaim.createID(in: directory, ifNewBy: storage.ledgerStatesAtOpen) } catch { log.warning("\(error)") }
        do throws(ExitFailure) {
            try protections.record(files: usersInFiles)
            try protections.record(cluster.encryption)
        } catch { log.error("\(ProtectionMarkers.markerWriteFailureText): \(error)") }
        var protection = NodeProtection(node: node.name, isAlone: cluster.nodes.count == 1, markers: protections, log: log)
        protection.use(isProtected: !usersInFiles.allowsAnonymousFullAccess || cluster.needsClientCertificates)
        let awaitsProtection = !protection.isProtected && !users.needsLogin && cluster.nodes.count > 1
        let usualMax = GatewayLimits().clientsMax
        let clientsMax = openFiles.clientsMax(cluster, node, directory: directory, loops: loopCount, atMost: usualMax)
        if clientsMax < usualMax {
            log.warning(
                """
                \(clientsMax) clients at most: this process may have \(openFiles.limit) files open; raise that (ulimit -Hn, LimitNOFILE=) for up \
                to \(usualMax)
                """)
        }
        // SwiftNIO traps if an event loop can't open its descriptors. The HTTP port has a loop too.
        if let shortage = DescriptorShortage(needing: (loopCount + 1) * OpenFileBudget.descriptorsPerEventLoop) {
            storage.close()
            throw .inputOutput("the event loops can't start: \(shortage)")
        }
        let requests = MapFollowerQueue()
        let disk = DiskUsage(directory: directory, shardNames: cluster.shards.map(\.name), log: log)
        let scripts = ScriptEngine(cluster: cluster, wallClockMicroseconds: WallClock.microseconds) { log.notice("\($0)") }
        let context = NodeContext(
            groups: groups, node: node, storage: storage, start: start, mailboxes: mailboxes, disk: disk, scripts: scripts,
            encryption: access.encryption, sharedInfo: SharedNodeInfo(users: protection.effectiveUsers(users)),
            clusterFileText: configuration.redactedText,
            mapIdentity: MapIdentity(in: directory, hadMapAtStartup: hasMap), requests: requests, manager: manager, log: log)
        do {
            runtime = try await .start(
                context, map: configuration.copy?.map, clientsMax: clientsMax, users: protection.effectiveUsers(users),
                awaitsUsers: isNew || !hasMap || awaitsProtection)
        } catch {
            storage.close()
            throw .unavailable("\(error)")
        }
        log.notice("serving clients on \(node.client), peers on \(node.peer)")
        if let sentinel = node.sentinel { log.notice("answering as a Sentinel on \(sentinel)") }
        if let socket = node.socket { log.notice("accepting clients at \(socket.path), mode \(socket.octalMode)") }
        if protection.effectiveUsers(users).allowsAnonymousFullAccess, !cluster.needsClientCertificates {
            log.notice("no password: \(AccessFiles.openAccessWarning(node))")
        }
        if let warning = cluster.unauthenticatedPeerWarning(of: [node]) { log.warning("\(warning)") }
        if users.locksEverybodyOut { log.warning("\(AccessFiles.noUserCanLogInWarning)") }
        for warning in AccessFiles.warnings(of: cluster, at: configurationPath) { log.warning("\(warning)") }
        settings = cluster.settings
        self.storage = storage
        self.log = log
        let nodeUsers = NodeUsers(
            files: usersInFiles, changes: userChanges, isNew: isNew, awaitsShardList: !hasMap, awaitsProtection: awaitsProtection,
            directory: directory, passwordGuard: passwordGuard, protection: protection, runtime, log: log)
        accessFilesWatchTask = Self.watchAccessFiles(access, since: clusterFileStamp, nodeUsers, requests, log)
        self.requests = requests
        let follower = MapFollower(configuration, context, runtime, users: nodeUsers, leftovers: leftovers, control: control)
        mapFollowerTask = Task { await follower.run() }
        mapPollerTask = Task { [runtime] in
            await MapTable(runtime).watch(beginningWith: configuration.initialMap, mapPolled: requests.mapPolled)
        }
        guard control == nil else { return }
        // An embedded node can't ask a process to exit. So it stops itself when the map follower ends, which means that it must not serve.
        Task { [weak self, mapFollowerTask] in
            await mapFollowerTask.value
            await self?.stop()
        }
    }

    package static func validate(loopCount: Int) throws(ExitFailure) {
        let range = LoopPlacement.allowedLoopCounts
        guard range.contains(loopCount) else {
            throw .usage("a node has \(range.lowerBound) to \(range.upperBound) event loops, not \(loopCount)")
        }
    }

    /// Executes a command from this process, for any key of the cluster.
    package func execute(_ command: Command) async -> ServiceReply { await execute(LocalCommands.Request.command(command)) }

    package func execute(words: [[UInt8]]) async -> ServiceReply { await execute(.words(words)) }

    private func execute(_ request: LocalCommands.Request) async -> ServiceReply {
        Task.isCancelled ? .failed(.cancelled(mayHaveWritten: false)) : await runtime.execute(request)
    }

    /// Hands leadership over, answers the requests in flight and closes the files. Later calls do nothing.
    package func stop() async {
        guard !isStopped.exchange(true, ordering: .relaxed) else { return }
        start.stop()
        storage.closedReplicas.interruptChecks()
        accessFilesWatchTask.cancel()
        mapPollerTask.cancel()
        requests.finish()
        await mapFollowerTask.value
        if await !runtime.stop() { log.warning("stopping took too long: the node exits without waiting") }
        storage.close()
        log.notice("stopped")
    }

    /// Watches the certificates and the users, until the returned task is cancelled.
    private static func watchAccessFiles(
        _ access: AccessFiles, since stamp: FileStamp, _ users: NodeUsers, _ requests: MapFollowerQueue, _ log: Logger
    )
        -> Task<Void, Never>
    {
        Task {
            async let _: Void? = access.encryption.map { CertificateMonitor($0, log: log) }?.run()
            async let _: Void = users.watch()
            await access.watch(since: stamp) { change in
                switch change {
                case .clusterFile(let areNeeded): await users.recordCertificateRequirement(needsClientCertificates: areNeeded)
                case .users(let files, let needsClientCertificates, let warnings):
                    for warning in warnings { log.warning("\(warning)") }
                    do throws(ExitFailure) {
                        try await users.use(files: files, needsClientCertificates: needsClientCertificates)
                        requests.usersChanged()
                    } catch { log.error("the users stay as they were: \(error)") }
                case .certificates:
                    log.notice("the certificates have been read again; new connections use them")
                case .problem(let text): log.error("\(text)")
                }
            }
        }
    }
}
