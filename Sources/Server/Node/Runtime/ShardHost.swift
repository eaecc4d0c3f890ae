import DecreeGateway
package import DecreePaxos
package import DecreeReplica
package import DecreeRouting
import DecreeSQLite
package import DecreeSharding
import DecreeStorage

/// Creates the executor of each group on one event loop, and adds, reopens and removes replicas while the node runs. It does no I/O, so the
/// simulator runs it too. Confined to that loop.
package final class ShardHost {
    private let node: NodeID
    private let table: GroupTable
    private let groupSettings: DecreePaxos.Settings
    private let limits: ShardLimits
    private let port: any ShardHostPort
    /// Nil if this loop owns all groups.
    private let otherLoops: (any OtherLoopsPort)?
    /// The completion of each pending addition or removal of a replica, by the group's ordinal.
    private var pendingChangeCompletions: [Int: (AdministrationReply) -> Void] = [:]
    /// The replicas that could not be quarantined. Without this record, each message in which a peer introduces itself would cause a retry.
    private var failedQuarantineOrdinals: Set<Int> = []
    private var reopeningBackoffs: [Int: ReopeningBackoff] = [:]
    /// The replicas that stay closed, since they are damaged beyond repair.
    private var damagedOrdinals: Set<Int> = []
    /// The closed replicas for which a command has arrived.
    private var awaitedOrdinals: Set<Int> = []

    private static let busyReply = AdministrationReply.refused("BUSY a replica of this shard is being added or removed; try again")

    /// The caller has opened the files of the replicas that `opensReplicaAtStartup` names, except for those in `table.reopeningOrdinals`.
    package init(
        node: NodeID, table: GroupTable, groupSettings: DecreePaxos.Settings, limits: ShardLimits, port: any ShardHostPort,
        otherLoops: (any OtherLoopsPort)?
    ) {
        self.node = node
        self.table = table
        self.groupSettings = groupSettings
        self.limits = limits
        self.port = port
        self.otherLoops = otherLoops
        table.onMessageForClosedReplica = { [weak self] in self?.expediteOpening($0, for: .peer) }
        makeExecutorsForNewGroups()
    }

    /// Whether a node opens a replica of `shard` at startup: if its map assigns it one, or if one is already on disk.
    package static func opensReplicaAtStartup(
        _ shard: ShardDescription, of cluster: ClusterDescription, at node: NodeID, isOnDisk: @autoclosure () -> Bool
    ) -> Bool {
        cluster.nodes(of: shard).contains(node) || isOnDisk()
    }

    private var groups: NodeGroups { table.groups }
    private var cluster: ClusterDescription { table.groups.cluster }

    /// The executor of each shard, in the order of the cluster's shards.
    package var executors: [any CommandExecutor] { cluster.shards.map { executor($0.id) } }

    private func executor(_ id: ShardID) -> any CommandExecutor { table.executors[groups.ordinal(id)] }

    /// `router` must have been created with `executors`.
    package func attach(_ router: Router) {
        router.nodeAdministrator = self
        router.clusterMapGroupExecutor = executor(ClusterDescription.mapID)
        table.router = router
    }

    /// The first phase of a configuration change. New groups begin without a replica, and no command is routed to them yet.
    package func prepare(_ next: NodeGroups) {
        table.use(next)
        for ordinal in table.executors.indices where table.owns(ordinal) {
            let settings = settings(ordinal)
            table.shardAccesses[ordinal]?.settings = settings
            port.withServer(ordinal) { $0.updateSettings(settings) }
        }
        makeExecutorsForNewGroups()
    }

    /// The last phase of a configuration change: routes commands to the new shards. All loops must have finished `prepare`.
    package func routeToNewShards() {
        table.router?.switchClusterMap(cluster, shards: executors)
        table.gateway?.readConsistencyName = (cluster.settings.reads ?? .byDefault()).rawValue
        table.gateway?.handleShardMapChange()
    }

    /// Tells the servers that the node has adopted the cluster map, and no longer depends on a cluster file that may be outdated.
    /// `isDirectoryClaimed` is false until `DirectoryClaim` finds this directory in the map.
    package func clusterMapBecameKnown(isDirectoryClaimed: Bool) {
        table.knowsMap = true
        table.isDirectoryClaimed = isDirectoryClaimed
        for ordinal in table.executors.indices where table.owns(ordinal) {
            port.withServer(ordinal) { $0.clusterMapBecameKnown(isDirectoryClaimed: isDirectoryClaimed) }
        }
    }

    private func makeExecutorsForNewGroups() {
        for ordinal in table.executors.count..<groups.all.count {
            let executor = makeExecutor(ordinal)
            table.executors.append(executor)
        }
    }

    private func makeExecutor(_ ordinal: Int) -> any CommandExecutor {
        if let otherLoops, !table.owns(ordinal) { return otherLoops.makeProxyExecutor(ordinal) }
        let access = port.makeShardAccess(settings: settings(ordinal))
        if !groups.all[ordinal].isMap { access.onKeysChanged = { [weak table] in table?.gateway?.keysChanged($0) } }
        access.onCommandWithoutReplica = { [weak self] in self?.expediteOpening(ordinal, for: .command) }
        access.expectsReplica = table.reopeningOrdinals.contains(ordinal)
        table.shardAccesses[ordinal] = access
        startServer(ordinal)
        if table.reopeningOrdinals.contains(ordinal), beginReplicaChange(ordinal, { _ in }) { reopenAfterBackoff(ordinal) }
        return port.executor(for: access)
    }

    private func expediteOpening(_ ordinal: Int, for demand: OpeningOrder.Demand) {
        guard table.reopeningOrdinals.contains(ordinal) else { return }
        if demand == .command { awaitedOrdinals.insert(ordinal) }
        port.expediteOpening(ordinal, for: demand)
    }

    private func settings(_ ordinal: Int) -> ShardServer.Settings {
        let shard = groups.all[ordinal]
        // The map uses the default settings, so that a timeout that is too short can't keep an operator from correcting it.
        var own = shard.isMap ? ClusterSettings() : cluster.settings
        own.reads = cluster.reads(of: shard)
        own.replacement = cluster.settings.replacement
        return ShardServer.Settings(
            shard: shard, localNode: node, clusterNodes: cluster.nodes.map(\.id), cluster: own, paxosSettings: groupSettings,
            limits: limits,
            shardsReceivingKeys: cluster.history.receivers(of: shard), mergeTarget: cluster.history.target(of: shard),
            initialKeyRange: shard.isMap ? nil : cluster.history.initialRange(of: shard),
            splitAndMergeHistory: cluster.history)
    }

    /// Starts the group's server. Does nothing unless the replica's files are open.
    private func startServer(_ ordinal: Int) {
        table.shardAccesses[ordinal]?.attachReplica(
            { port.makeServer(ordinal, settings: settings(ordinal), client: $0) },
            onEvent: { [weak self] event, server in self?.handle(event, of: server, at: ordinal) })
        guard let server = table.shardAccesses[ordinal]?.localReplicaServer else { return }
        server.executorOfOtherShard = { [weak table] in table?.router?.directShardExecutor($0) }
        if awaitedOrdinals.remove(ordinal) != nil { server.expediteFirstElection() }
        table.set(server, at: ordinal)
    }

    private func handle(_ event: ShardEvent, of server: ShardServer, at ordinal: Int) {
        // Runs `work` in a later event loop task. The server is still handling an input, so it must not be closed now.
        func later(_ work: @escaping (ShardHost) -> Void) {
            port.after(.zero) { [weak self, weak server] in
                if let self, let server, table.servers[ordinal] === server { work(self) }
            }
        }
        switch event {
        case .notice(let notice): port.report(notice, of: server, at: ordinal)
        case .problem(let problem): port.report(problem, of: server.settings.shard)
        // `ShardAccess` forwards key changes to the gateway.
        case .keysChanged: break
        case .needsRecreationInRole(let isWitness): later { $0.addReplica(ordinal, isWitness: isWitness) { _ in } }
        case .replaced: later { $0.quarantineReplica(ordinal) }
        case .fileDamaged(let reason): later { $0.reopen(ordinal, because: .damage(reason)) }
        case .batchExceedsFreeSpace(let slot): later { $0.reopen(ordinal, forSmallerBatchesAfter: slot) }
        }
    }

    private func reopen(_ ordinal: Int, forSmallerBatchesAfter slot: Slot) {
        guard pendingChangeCompletions[ordinal] == nil,
            reopeningBackoffs[ordinal, default: ReopeningBackoff()].tryReopening(forBatchAfter: slot)
        else { return }
        reopen(ordinal, because: .oversizedBatch)
    }

    private func stopServer(_ ordinal: Int) {
        table.shardAccesses[ordinal]?.detachReplica(willReopen: table.reopeningOrdinals.contains(ordinal))
        table.set(nil, at: ordinal)
    }

    /// Closes and reopens a replica, which checks or repairs its files. To its group this looks like a crash and a restart.
    private func reopen(_ ordinal: Int, because cause: ReplicaReopenCause) {
        guard beginReplicaChange(ordinal, { _ in }) else { return }
        table.reopeningOrdinals.insert(ordinal)
        stopServer(ordinal)
        port.closeReplica(ordinal, of: groups, because: cause) { [weak self] in self?.reopenAfterBackoff(ordinal) }
    }

    private func reopenAfterBackoff(_ ordinal: Int) {
        port.after(reopeningBackoffs[ordinal, default: ReopeningBackoff()].nextDelay(at: port.now)) { [weak self] in
            guard let self else { return }
            port.reopenReplica(ordinal, of: groups) { [weak self] in self?.handleReopenResult(ordinal, $0) }
        }
    }

    private func handleReopenResult(_ ordinal: Int, _ result: ReopeningResult) {
        table.unopenedOrdinals.remove(ordinal)
        switch result {
        case .opened:
            table.reopeningOrdinals.remove(ordinal)
            startServer(ordinal)
            finishReplicaChange(ordinal, .done)
        case .postponed: reopenAfterBackoff(ordinal)
        case .stopped:
            damagedOrdinals.insert(ordinal)
            table.shardAccesses[ordinal]?.expectsReplica = false
            table.shardAccesses[ordinal]?.hasLostOnlyReplica = cluster.nodes(of: groups.all[ordinal]) == [node]
            finishReplicaChange(ordinal, .done)
        }
    }

    /// Moves a replica that is closed for damage aside. Its files are kept, since it can't know whether its group still needs them.
    private func quarantineReplica(stopped ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        guard cluster.nodes(of: groups.all[ordinal]) != [node] || groups.isRemoved(ordinal), port.canQuarantine(groups.all[ordinal]) else {
            return completion(.refused("ERR its replica is damaged, and can't be set aside: decree status says what to do"))
        }
        closeAndRemove(ordinal, keepsFiles: true) { [unowned self] reply in
            if case .done = reply {
                damagedOrdinals.remove(ordinal)
                table.reopeningOrdinals.remove(ordinal)
                table.shardAccesses[ordinal]?.hasLostOnlyReplica = false
            }
            completion(reply)
        }
    }

    /// Moves a replica aside that is no longer a member of its group, and creates an empty one. If the move fails, the old one is reopened.
    private func quarantineReplica(_ ordinal: Int) {
        guard pendingChangeCompletions[ordinal] == nil, !failedQuarantineOrdinals.contains(ordinal), port.canQuarantine(groups.all[ordinal])
        else { return }
        closeAndRemove(ordinal, keepsFiles: true) { [unowned self] reply in
            if case .refused(let text) = reply {
                failedQuarantineOrdinals.insert(ordinal)
                port.log("the former member's replica can't be set aside, so run decree replace: \(text)", about: groups.all[ordinal])
            }
            addReplica(ordinal) { _ in }
        }
    }
}

extension ShardHost: NodeAdministrator {
    package func addReplica(ofShard ordinal: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void) {
        if let id = table.router?.paxosGroupDescription(ordinal).id {
            addReplica(groups.ordinal(id), isWitness: isWitness, completion: completion)
        }
    }

    package func removeReplica(ofShard ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        if let id = table.router?.paxosGroupDescription(ordinal).id { removeReplica(groups.ordinal(id), completion: completion) }
    }

    package func removeReplica(ofRemovedShard shard: ShardDescription, completion: @escaping (AdministrationReply) -> Void) {
        if let ordinal = groups.ordinals[shard.id] { return removeReplica(ordinal, completion: completion) }
        // The shard was removed before this process started, so it has no open replica. Only delete its folder.
        port.removeFolder(of: shard) { result in
            if case .failure(let error) = result { completion(.refused("ERR \(error)")) } else { completion(.done) }
        }
    }

    package func perform(_ request: NodeAdminRequest, completion: @escaping (AdministrationReply) -> Void) {
        port.perform(request, completion: completion)
    }

    /// Adds a replica of the group. If `isWitness` is nil, the cluster file decides whether the replica is a witness. If it is given, and
    /// an empty non-member replica of the other kind exists, that replica is recreated: it came from an outdated cluster file.
    package func addReplica(_ ordinal: Int, isWitness: Bool? = nil, completion: @escaping (AdministrationReply) -> Void) {
        if let otherLoops, !table.owns(ordinal) {
            return otherLoops.runOnOwningLoop(
                of: ordinal, { $0.addReplica(ordinal, isWitness: isWitness, completion: $1) }, completion: completion)
        }
        let addOnceRemoved: (AdministrationReply) -> Void = { [unowned self] reply in
            if case .done = reply { addReplica(ordinal, isWitness: isWitness, completion: completion) } else { completion(reply) }
        }
        if damagedOrdinals.contains(ordinal) { return quarantineReplica(stopped: ordinal, completion: addOnceRemoved) }
        if let report = table.servers[ordinal]?.report {
            guard isWitness == !report.incarnation.isWitness, report.role == .notMember, report.lastSlotInLog == .none else {
                return completion(.done)
            }
            return closeAndRemove(ordinal, completion: addOnceRemoved)
        }
        guard beginReplicaChange(ordinal, completion) else { return }
        let makesWitness = isWitness ?? groups.all[ordinal].witnesses.contains(node)
        port.addReplica(ordinal, of: groups, isWitness: makesWitness) { [weak self] in self?.handleAddResult(ordinal, $0) }
    }

    private func handleAddResult(_ ordinal: Int, _ result: Result<Void, StorageError>) {
        switch result {
        case .success:
            startServer(ordinal)
            port.log("a new replica waits for its place in the group", about: groups.all[ordinal])
            finishReplicaChange(ordinal, .done)
        case .failure(let error): finishReplicaChange(ordinal, .refused("ERR \(error)"))
        }
    }

    func removeReplica(_ ordinal: Int, completion: @escaping (AdministrationReply) -> Void) {
        if let otherLoops, !table.owns(ordinal) {
            return otherLoops.runOnOwningLoop(of: ordinal, { $0.removeReplica(ordinal, completion: $1) }, completion: completion)
        }
        if damagedOrdinals.contains(ordinal) { return quarantineReplica(stopped: ordinal, completion: completion) }
        guard let server = table.servers[ordinal] else {
            return completion(table.reopeningOrdinals.contains(ordinal) ? Self.busyReply : .done)
        }
        guard server.report.isRemovedFromGroup || groups.isRemoved(ordinal) else {
            return completion(.refused("ERR the group needs this replica, or has not said yet that it does not: see decree apply"))
        }
        closeAndRemove(ordinal, completion: completion)
    }

    private func closeAndRemove(_ ordinal: Int, keepsFiles: Bool = false, completion: @escaping (AdministrationReply) -> Void) {
        guard beginReplicaChange(ordinal, completion) else { return }
        stopServer(ordinal)
        port.removeReplica(ordinal, of: groups, keepsFiles: keepsFiles) { [weak self] in
            self?.handleRemovalResult(ordinal, keptFiles: keepsFiles, $0)
        }
    }

    private func handleRemovalResult(_ ordinal: Int, keptFiles: Bool, _ result: Result<Void, StorageError>) {
        switch result {
        case .success where keptFiles: finishReplicaChange(ordinal, .done)
        case .success:
            port.log("the replica has been removed, with its files: it was no longer a member", about: groups.all[ordinal])
            finishReplicaChange(ordinal, .done)
        case .failure(let error): finishReplicaChange(ordinal, .refused("ERR \(error)"))
        }
    }

    private func beginReplicaChange(_ ordinal: Int, _ completion: @escaping (AdministrationReply) -> Void) -> Bool {
        guard pendingChangeCompletions[ordinal] == nil else {
            completion(Self.busyReply)
            return false
        }
        pendingChangeCompletions[ordinal] = completion
        return true
    }

    private func finishReplicaChange(_ ordinal: Int, _ reply: AdministrationReply) {
        pendingChangeCompletions.removeValue(forKey: ordinal)?(reply)
    }
}
