import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import DecreeStatus
import DecreeTransport
import Logging

/// Applies the map's changes to a running node, and answers operators' requests about the map. `run` handles one event at a time.
/// `MapUpdate` and `MapAdoption` decide what to do with a map. This actor owns the files, the ports and the process.
actor MapFollower {
    private(set) var configuration: NodeConfiguration
    let table: MapTable
    let users: NodeUsers
    /// Stops or restarts the node's process. Nil for an embedded node.
    let control: ProcessControl?
    let context: NodeContext
    let runtime: NodeRuntimeHandle
    private var monitoringPort: MonitoringPort?
    private var leftovers: LeftoverReplicas
    private var adoptionFailure: String?
    private var publishedMapStatus: StatusDocument.Map?
    private var isStopRequested: Bool = false
    private var knowsOfRemoval: Bool = false
    /// The task that claims the directory. It starts once the node knows the map.
    private var directoryClaimTask: Task<Void, Never>?

    init(
        _ configuration: NodeConfiguration, _ context: NodeContext, _ runtime: NodeRuntimeHandle, users: NodeUsers,
        leftovers: LeftoverReplicas,
        control: ProcessControl?
    ) {
        self.configuration = configuration
        self.context = context
        self.users = users
        self.leftovers = leftovers
        self.runtime = runtime
        self.control = control
        table = MapTable(runtime)
        monitoringPort = MonitoringPort(configuration, context, runtime)
    }

    /// The cluster as of the node's start. Its settings apply until a restart.
    var clusterAtStartup: ClusterDescription { context.groups.cluster }
    var knowsMap: Bool { directoryClaimTask != nil }
    var claim: DirectoryClaim {
        DirectoryClaim(
            directory: configuration.directory, node: context.node, cluster: configuration.cluster,
            currentCluster: { await self.configuration.cluster }, identity: context.mapIdentity, runtime: runtime, log: context.log)
    }
    var epoch: Int { configuration.copy?.map.epoch ?? 0 }

    /// Handles events until the request queue is finished. The event loops must keep running until then.
    func run() async {
        rebaseAppliedEdits()
        await publishMapStatus()
        for await event in context.requests.events {
            let isOver = context.requests.isFinished || isStopRequested
            switch event {
            case .mapPolled(let map):
                if !isOver { await mapPolled(map) }
                await publishMapStatus()
            case .removed(let peer, let epoch):
                if !isOver, epoch > self.epoch {
                    handleOwnRemoval(saying: "the map of \(configuration.cluster.node(peer)?.name ?? "a peer")")
                }
            case .unknownPeerConnected(let caller):
                if !isOver { await unknownPeerConnected(by: caller) }
            case .usersChanged:
                // Refresh the published file. Otherwise a joining node would get outdated passwords, or none.
                guard !isOver, let file = try? ParsedFile(path: configuration.path) else { break }
                await runtime.publish(clusterFileText: file.redactedText(with: configuration.rows))
            case .request(let request, let answer):
                let reply = isOver ? MapFollowerQueue.busyReply : await reply(to: request)
                await publishMapStatus()
                answer(reply)
            }
        }
        directoryClaimTask?.cancel()
        await monitoringPort?.stop()
    }

    /// Adopts or stores `map`. Ignores a map that is not newer than the node's copy.
    func applyMap(_ map: ClusterMap) async throws(ExitFailure) {
        switch MapUpdate(map, atEpoch: epoch) {
        case .adopt:
            let next = try configuration.changed(to: map.rows)
            try await adopt(next, map: map)
            context.log.notice("runs with epoch \(map.epoch) of the map")
        case .store: try storeMapCopy(MapCopy(map: map, file: configuration.file.rows))
        case .markChangeFinished:
            guard var copy = configuration.copy else { break }
            copy.map.change = nil
            try storeMapCopy(copy)
        case .ignore: break
        }
        let lack = await allowEmptyShardsToStart(after: map)
        if let lack, lack != adoptionFailure { context.log.error("\(lack)") }
        if map.epoch == epoch { adoptionFailure = lack }
        await users.shardsBecameKnown()
    }

    /// Lets empty shards start, provided that this node knows of every split and merge. Otherwise returns a message about the missing one.
    private func allowEmptyShardsToStart(after map: ClusterMap) async -> String? {
        guard !knowsMap else { return nil }
        if let lack = configuration.missingSplitOrMergeMessage(of: map) { return lack }
        guard await runtime.newestMapEpochOfPeers() <= max(epoch, map.epoch) else { return nil }
        await runtime.clusterMapBecameKnown(isDirectoryClaimed: false)
        directoryClaimTask = Task { [claim] in await claim.claimWhenSafe() }
        return nil
    }

    /// Switches the node to the configuration `changed`. If `map` is given, it is stored, with the current cluster file as the baseline for
    /// detecting later edits. If `edit` is given, it replaces the cluster file, and its differences override the map.
    func adopt(_ changed: NodeConfiguration, map: ClusterMap? = nil, edit: ParsedFile? = nil) async throws(ExitFailure) {
        var next = changed
        let former = configuration.node
        try await checkNotOpenToAll(for: next)
        do throws(ExitFailure) {
            // Move the ports first, so that the node stores only a configuration that it can start with. Write the files before adding any
            // replica, so that a restart knows the replica's shard.
            try await runtime.rebindPorts(from: former, to: next.node)
            try CheckedRanges(in: next.directory).forget(beforeChangeFrom: configuration.cluster, to: next.cluster)
            if let map { try storeMapCopy(MapCopy(map: map, file: next.file.rows)) }
            if let edit {
                if edit.text != next.file.text { try edit.store(at: next.path) }
                next.file = edit
                if let map = configuration.copy?.map { try storeMapCopy(MapCopy(map: map, file: map.rows)) }
            }
        } catch {
            try await runtime.rebindPorts(from: next.node, to: former)
            throw error
        }
        next.copy = configuration.copy
        configuration = next
        let cluster = next.cluster.withSettings(of: clusterAtStartup)
        await runtime.use(cluster, clusterFileText: next.redactedText)
        await users.use(cluster)
        if former != next.node, let warning = cluster.unauthenticatedPeerWarning(of: [next.node]) { context.log.warning("\(warning)") }
        if former.http.map(former.listenAddress) != next.node.http.map(next.node.listenAddress) {
            await monitoringPort?.stop()
            monitoringPort = MonitoringPort(next, context, runtime)
        }
        monitoringPort?.use(cluster)
    }

    /// Throws if the addresses of `next` would be open to everybody. It ignores the `tls` setting of `next`, since the ports are rebound
    /// immediately, and TLS takes effect only after a restart.
    func checkNotOpenToAll(for next: NodeConfiguration) async throws(ExitFailure) {
        let cluster = next.cluster.withSettings(of: clusterAtStartup)
        do throws(ExitFailure) { try await users.checkCanServe(cluster) } catch {
            guard next.cluster.users != nil else { throw error }
            // The new file has users that the node has not loaded yet, so load them now.
            let files = try AccessFiles.read(next.path, next.cluster, next.node).users
            try await users.use(files: files, needsClientCertificates: next.cluster.needsClientCertificates)
        }
    }

    /// Throws unless the node can read the certificates and the users of `next`, and is allowed to use them.
    func checkAccess(of next: NodeConfiguration) async throws(ExitFailure) {
        try await users.checkCanRestart(files: try AccessFiles.read(next.path, next.cluster, next.node).users, of: next.cluster)
    }

    /// Throws if the files on disk are unfit for a restart. An in-process restart reads them again, but skips the command line's checks.
    func checkCanRestart() async throws(ExitFailure) {
        try await checkAccess(
            of: try NodeConfiguration(path: configuration.path, nodeName: context.node.name, directory: configuration.directory))
    }

    func restartIfNeeded() {
        if clusterAtStartup.needsRestart(for: configuration.cluster) { requestStopOrRestart(.restart) }
    }

    func requestStopOrRestart(_ request: ProcessControl.Request) {
        guard let control else { return }
        isStopRequested = true
        control.request(request)
    }

    /// Logs that this node was removed from the cluster, and stops it. A node that never had a map keeps running, since `decree apply` may
    /// be about to add it again.
    private func handleOwnRemoval(saying witness: String) {
        guard !exchange(&knowsOfRemoval, with: true) else { return }
        let advice = epoch == 0 ? "it waits until decree apply adds it again" : adviceAfterRemoval
        context.log.error("this node has been removed from the cluster, says \(witness): \(advice)")
        if epoch > 0 { requestStopOrRestart(.stop(reason: "this node has been removed")) }
    }

    /// Advice on a removed node's directory. `decree apply` removes a running node's replicas first, but `decree recover` leaves them.
    private var adviceAfterRemoval: String {
        let directory = configuration.directory
        guard (try? ReplicaPaths.all(in: directory)) != nil else { return "it has no replica of a shard left" }
        return "keep \(directory). After a decree recover it may have acknowledged writes that the cluster lacks: "
            + "decree restore --from \(directory) --config \(configuration.path) --out saved makes a backup of it"
    }

    private func unknownPeerConnected(by caller: UnknownCaller) async {
        guard let ledgers = context.storage.ledgerStatesAtOpen, let second = SecondCluster(shownBy: caller, configuration, ledgers: ledgers)
        else { return }
        // Check the map, since the caller may have been added in an epoch that this node lacks. If the read fails, its next call decides.
        let map: ClusterMap?
        do throws(ExitFailure) { map = try await table.read() } catch { return }
        if let map, SecondCluster.isKnownNode(caller.node, map.rows) { return }
        do throws(ExitFailure) { try second.writeMarker() } catch { context.log.error("\(error)") }
        guard control == nil else { return requestStopOrRestart(.fail(.configuration(second.advice))) }
        context.log.critical("\(second.advice)")
        context.requests.finish()
    }

    private var hasNewSettings: Bool { clusterAtStartup.needsRestart(for: configuration.cluster.withAccessSettings(of: clusterAtStartup)) }

    private func mapPolled(_ map: ClusterMap) async {
        if MapUpdate(map, atEpoch: epoch) == .adopt, map.rows.removedNodes[context.node.id] != nil {
            return handleOwnRemoval(saying: "the map")
        }
        knowsOfRemoval = false
        do throws(ExitFailure) {
            try await applyMap(map)
            await removeLeftoverReplicas()
            // Don't restart during a `decree apply`, which restarts the nodes one by one. If it skips this node, the node restarts later.
            guard hasNewSettings, control != nil, configuration.copy?.map.change == nil else { return }
            try await checkCanRestart()
            restartIfNeeded()
        } catch {
            let text = "it can't take up epoch \(map.epoch) of the map: \(error)"
            if text != adoptionFailure { context.log.error("\(text)") }
            adoptionFailure = text
            _ = await allowEmptyShardsToStart(after: map)
            if !routesToRemovedShard(of: map) { await users.shardsBecameKnown() }
        }
    }

    /// Whether this node still routes to a shard that `map` has removed. Other outdated routes are safe, since a shard knows which keys it
    /// has handed over.
    private func routesToRemovedShard(of map: ClusterMap) -> Bool {
        guard let agreed = try? map.rows.cluster(source: "the map") else { return true }
        return !Set(agreed.removedShards.map(\.id)).isDisjoint(with: configuration.cluster.shards.map(\.id))
    }

    private func removeLeftoverReplicas() async {
        for shard in leftovers.shardsToRemove(with: configuration) {
            // Publish the status first, since a removal waits for the replica's commands in flight.
            await publishMapStatus()
            if await runtime.removeReplica(of: shard) { leftovers.recordRemoval(shard) }
        }
    }

    /// Updates the baseline of the cluster file with the edits that the map now has too. Otherwise, if the operator reverted such an edit,
    /// the file would equal the baseline, and the node would not notice.
    private func rebaseAppliedEdits() {
        guard var copy = configuration.copy, copy.map.epoch > ClusterMap.firstEpoch else { return }
        context.log.notice("runs with epoch \(epoch) of the map\(fileEditsDescription.map { "; \($0)" } ?? "")")
        copy.file = copy.file.adoptingRows(commonOf: configuration.file.rows, copy.map.rows)
        do throws(ExitFailure) { try storeMapCopy(copy) } catch { context.log.warning("\(error)") }
    }

    private var fileEditsDescription: String? {
        guard let map = configuration.copy?.map, map.epoch > ClusterMap.firstEpoch else { return nil }
        let keys = configuration.rows.keys(changedSince: map.rows).prefix(8).joined(separator: ", ")
        return keys.isEmpty ? nil : "its cluster file has been edited (\(keys)), which holds until the next decree apply"
    }

    private func storeMapCopy(_ copy: MapCopy) throws(ExitFailure) {
        if copy != configuration.copy { try copy.write(configuration.directory) }
        configuration.copy = copy
    }

    private func publishMapStatus() async {
        let certificates = await users.needsRestartForCertificates ? NodeUsers.restartForCertificatesText : nil
        let difference =
            adoptionFailure ?? certificates ?? (hasNewSettings ? "it has to start again for its new settings" : fileEditsDescription)
        let map = StatusDocument.Map(
            epoch: epoch, change: configuration.copy?.map.change, difference: difference, isRecovered: configuration.copy?.isRecovered)
        if map != publishedMapStatus { await runtime.publish(map, removed: configuration.copy?.map.rows.removedNodes ?? [:]) }
        publishedMapStatus = map
    }
}
