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
    let parts: NodeParts
    let runtime: NodeRuntimeHandle
    private var port: MonitoringPort?
    private var leftovers: LeftoverReplicas
    /// Why the node could not adopt the newest map.
    private var failure: String?
    private var shown: StatusDocument.Map?
    /// Whether the process has been asked to stop this node.
    private var isEnding: Bool = false
    private var knowsOfRemoval: Bool = false
    /// The task that claims the directory. It starts once the node knows the map.
    private var claiming: Task<Void, Never>?

    init(
        _ configuration: NodeConfiguration, _ parts: NodeParts, _ runtime: NodeRuntimeHandle, users: NodeUsers, leftovers: LeftoverReplicas,
        control: ProcessControl?
    ) {
        self.configuration = configuration
        self.parts = parts
        self.users = users
        self.leftovers = leftovers
        self.runtime = runtime
        self.control = control
        table = MapTable(runtime)
        port = MonitoringPort(configuration, parts, runtime)
    }

    /// The cluster as of the node's start. Its settings apply until a restart.
    var started: ClusterDescription { parts.groups.cluster }
    var knowsMap: Bool { claiming != nil }
    var claim: DirectoryClaim {
        DirectoryClaim(
            directory: configuration.directory, node: parts.node, cluster: configuration.cluster,
            presentCluster: { await self.configuration.cluster }, identity: parts.mapIdentity, runtime: runtime, log: parts.log)
    }
    var epoch: Int { configuration.copy?.map.epoch ?? 0 }

    /// Handles events until the request queue is finished. The event loops must keep running until then.
    func run() async {
        rebaseAppliedEdits()
        await show()
        for await event in parts.requests.events {
            let isOver = parts.requests.isFinished || isEnding
            switch event {
            case .found(let map):
                if !isOver { await found(map) }
                await show()
            case .removed(let peer, let epoch):
                if !isOver, epoch > self.epoch { leave(saying: "the map of \(configuration.cluster.node(peer)?.name ?? "a peer")") }
            case .called(let caller):
                if !isOver { await called(by: caller) }
            case .usersChanged:
                // Refresh the published file. Otherwise a joining node would get outdated passwords, or none.
                guard !isOver, let file = try? ParsedFile(path: configuration.path) else { break }
                await runtime.show(fileText: file.publicText(with: configuration.rows))
            case .request(let request, let answer):
                let reply = isOver ? NodeRequests.busy : await reply(to: request)
                await show()
                answer(reply)
            }
        }
        claiming?.cancel()
        await port?.stop()
    }

    /// Adopts or stores `map`. Ignores a map that is not newer than the node's copy.
    func follow(_ map: ClusterMap) async throws(ExitFailure) {
        switch MapUpdate(map, atEpoch: epoch) {
        case .adopt:
            let next = try configuration.changed(to: map.rows)
            try await adopt(next, map: map)
            parts.log.notice("runs with epoch \(map.epoch) of the map")
        case .store: try keep(MapCopy(map: map, file: configuration.file.rows))
        case .endChange:
            guard var copy = configuration.copy else { break }
            copy.map.change = nil
            try keep(copy)
        case .ignore: break
        }
        let lack = await allowEmptyShardsToStart(after: map)
        if let lack, lack != failure { parts.log.error("\(lack)") }
        if map.epoch == epoch { failure = lack }
        await users.shardsAreKnown()
    }

    /// Lets empty shards start, provided that this node knows of every split and merge. Otherwise returns a message about the missing one.
    private func allowEmptyShardsToStart(after map: ClusterMap) async -> String? {
        guard !knowsMap else { return nil }
        if let lack = configuration.missingMove(of: map) { return lack }
        guard await runtime.newestMapEpochOfPeers() <= max(epoch, map.epoch) else { return nil }
        await runtime.mapIsKnown(isDirectoryClaimed: false)
        claiming = Task { [claim] in await claim.claimWhenSafe() }
        return nil
    }

    /// Switches the node to the configuration `changed`. With `map`, the current cluster file becomes the baseline against which later
    /// edits are detected. With `edit`, that text replaces the cluster file, and overrides the map.
    func adopt(_ changed: NodeConfiguration, map: ClusterMap? = nil, edit: ParsedFile? = nil) async throws(ExitFailure) {
        var next = changed
        let former = configuration.node
        try await requireUsers(for: next)
        do throws(ExitFailure) {
            // Move the ports first, so that the node stores only a configuration that it can start with. Write the files before adding any
            // replica, so that a restart knows the replica's shard.
            try await runtime.movePorts(from: former, to: next.node)
            if let map { try keep(MapCopy(map: map, file: next.file.rows)) }
            if let edit {
                if edit.text != next.file.text { try edit.store(at: next.path) }
                next.file = edit
                if let map = configuration.copy?.map { try keep(MapCopy(map: map, file: map.rows)) }
            }
        } catch {
            try await runtime.movePorts(from: next.node, to: former)
            throw error
        }
        next.copy = configuration.copy
        configuration = next
        let cluster = next.cluster.withSettings(of: started)
        await runtime.use(cluster, fileText: next.text)
        await users.use(cluster)
        if former != next.node, let warning = cluster.peerWarning(of: [next.node]) { parts.log.warning("\(warning)") }
        if former.http.map(former.listening) != next.node.http.map(next.node.listening) {
            await port?.stop()
            port = MonitoringPort(next, parts, runtime)
        }
        port?.use(cluster)
    }

    /// Throws if the addresses of `next` would be open to everybody. The `tls` of `next` does not count, since the ports move before the
    /// restart that enables it.
    func requireUsers(for next: NodeConfiguration) async throws(ExitFailure) {
        let cluster = next.cluster.withSettings(of: started)
        do throws(ExitFailure) { try await users.check(cluster) } catch {
            guard next.cluster.users != nil else { throw error }
            // Users were added to the file after the node last read it.
            let files = try AccessFiles.read(next.path, next.cluster, next.node).users
            try await users.use(files: files, needsClientCertificates: next.cluster.needsClientCertificates)
        }
    }

    /// Throws unless the node can read the certificates and the users of `next`, and is allowed to use them.
    func checkAccess(of next: NodeConfiguration) async throws(ExitFailure) {
        try await users.check(files: try AccessFiles.read(next.path, next.cluster, next.node).users, of: next.cluster)
    }

    /// Throws if the files on disk are unfit for a restart. An in-process restart reads them again, but skips the command line's checks.
    func checkRestart() async throws(ExitFailure) {
        try await checkAccess(
            of: try NodeConfiguration(path: configuration.path, nodeName: parts.node.name, directory: configuration.directory))
    }

    func restartIfNeeded() {
        if started.needsRestart(for: configuration.cluster) { end(.restart) }
    }

    func end(_ request: ProcessControl.Request) {
        guard let control else { return }
        isEnding = true
        control.request(request)
    }

    /// Logs that this node was removed, and stops it. A node that never had a map keeps running: `decree apply` may be about to add it
    /// back.
    private func leave(saying witness: String) {
        guard !exchange(&knowsOfRemoval, with: true) else { return }
        let advice = epoch == 0 ? "it waits until decree apply adds it again" : adviceAfterRemoval
        parts.log.error("this node has been removed from the cluster, says \(witness): \(advice)")
        if epoch > 0 { end(.stop(reason: "this node has been removed")) }
    }

    /// Advice on a removed node's directory. `decree apply` removes a running node's replicas first, but `decree recover` leaves them.
    private var adviceAfterRemoval: String {
        let directory = configuration.directory
        guard (try? ReplicaPaths.all(in: directory)) != nil else { return "it has no replica of a shard left" }
        return "keep \(directory). After a decree recover it may have acknowledged writes that the cluster lacks: "
            + "decree restore --from \(directory) --config \(configuration.path) --out saved makes a backup of it"
    }

    private func called(by caller: UnknownCaller) async {
        guard let ledgers = parts.storage.openedLedgers, let second = SecondCluster(shownBy: caller, configuration, ledgers: ledgers)
        else { return }
        // A newly added node may have received this cluster's map before this node did. If the read fails, the next call decides.
        let map: ClusterMap?
        do throws(ExitFailure) { map = try await table.read() } catch { return }
        if let map, SecondCluster.has(caller.node, map.rows) { return }
        do throws(ExitFailure) { try second.mark() } catch { parts.log.error("\(error)") }
        guard control == nil else { return end(.fail(.configuration(second.advice))) }
        parts.log.critical("\(second.advice)")
        parts.requests.finish()
    }

    private var hasNewSettings: Bool { started.needsRestart(for: configuration.cluster.withAccess(of: started)) }

    private func found(_ map: ClusterMap) async {
        if MapUpdate(map, atEpoch: epoch) == .adopt, map.rows.removedNodes[parts.node.id] != nil {
            return leave(saying: "the map")
        }
        knowsOfRemoval = false
        do throws(ExitFailure) {
            try await follow(map)
            await removeLeftovers()
            // During a change, `decree apply` restarts the nodes one by one. A node that it missed restarts by itself afterwards.
            guard hasNewSettings, control != nil, configuration.copy?.map.change == nil else { return }
            try await checkRestart()
            restartIfNeeded()
        } catch {
            let text = "it can't take up epoch \(map.epoch) of the map: \(error)"
            if text != failure { parts.log.error("\(text)") }
            failure = text
            _ = await allowEmptyShardsToStart(after: map)
            if !routesToRemovedShard(of: map) { await users.shardsAreKnown() }
        }
    }

    /// Whether this node still routes to a shard that `map` has removed. Other outdated routes are safe, since a shard knows which keys it
    /// has handed over.
    private func routesToRemovedShard(of map: ClusterMap) -> Bool {
        guard let agreed = try? map.rows.cluster(source: "the map") else { return true }
        return !Set(agreed.removedShards.map(\.id)).isDisjoint(with: configuration.cluster.shards.map(\.id))
    }

    private func removeLeftovers() async {
        for shard in leftovers.due(with: configuration) {
            // Publish the status first, since a removal waits for the replica's commands in flight.
            await show()
            if await runtime.removeReplica(of: shard) { leftovers.removed(shard) }
        }
    }

    /// Moves the file's edits that the map has adopted into the baseline. Otherwise reverting one in the file would go unnoticed.
    private func rebaseAppliedEdits() {
        guard var copy = configuration.copy, copy.map.epoch > ClusterMap.firstEpoch else { return }
        parts.log.notice("runs with epoch \(epoch) of the map\(edits.map { "; \($0)" } ?? "")")
        copy.file = copy.file.taking(commonOf: configuration.file.rows, copy.map.rows)
        do throws(ExitFailure) { try keep(copy) } catch { parts.log.warning("\(error)") }
    }

    private var edits: String? {
        guard let map = configuration.copy?.map, map.epoch > ClusterMap.firstEpoch else { return nil }
        let keys = configuration.rows.keys(changedSince: map.rows).prefix(8).joined(separator: ", ")
        return keys.isEmpty ? nil : "its cluster file has been edited (\(keys)), which holds until the next decree apply"
    }

    private func keep(_ copy: MapCopy) throws(ExitFailure) {
        if copy != configuration.copy { try copy.write(configuration.directory) }
        configuration.copy = copy
    }

    private func show() async {
        let certificates = await users.awaitsCertificates ? NodeUsers.awaitedCertificatesText : nil
        let difference = failure ?? certificates ?? (hasNewSettings ? "it has to start again for its new settings" : edits)
        let map = StatusDocument.Map(
            epoch: epoch, change: configuration.copy?.map.change, difference: difference, isRecovered: configuration.copy?.isRecovered)
        if map != shown { await runtime.show(map, removed: configuration.copy?.map.rows.removedNodes ?? [:]) }
        shown = map
    }
}
