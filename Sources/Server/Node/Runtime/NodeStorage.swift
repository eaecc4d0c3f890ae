import DecreeClusterFile
import DecreeMeasurements
import DecreeNodeDirectory
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Dispatch
import Foundation
import Logging
import Synchronization

/// A node's open directory: its lock and its replicas. A replica's key is its ordinal in `NodeGroups`.
final class NodeStorage: Sendable {
    private struct Replica: Sendable {
        let shard: ShardDescription
        let files: OpenReplica
        let queues: StorageThreads.Queues

        var hasBeenMember: Bool { files.ledgerState.membership.stage == .bootstrapped || files.ledgerState.chosenUpTo > .none }

        /// Writes the applied entries to disk and closes the files. Blocks until they are closed.
        func close() {
            files.ledger.close()
            files.table.close()
            files.snapshots.close()
            queues.stop()
        }
    }

    /// Opens one replica, on any thread.
    private struct ReplicaOpener: Sendable {
        let directory: String
        let node: NodeDescription
        /// The completion queues, one for each event loop.
        let mailboxes: [StorageMailbox]
        let cacheBudget: CacheBudget
        let writeBudget = WriteMemoryBudget(memoryLimit: MemoryLimit.ofProcess.byteCount)
        let batchWritePacer = BatchWritePacer()
        let keyExpiryStatistics = KeyExpiryStatistics()
        let snapshotRegistry = SnapshotRegistry()
        let closedReplicas = ClosedReplicas()
        let start: StartReport
        let log: Logger

        var folders: ReplicaFolders { ReplicaFolders(in: directory) }

        /// How many shards the map assigns to this node.
        func assignedShardCount(in cluster: ClusterDescription) -> Int { cluster.shards.count { $0.nodes?.contains(node.id) ?? true } }

        /// Decides how to open a replica at startup, without changing its files. Nil if it needs a long check, or disk space for a repair.
        func inspectAtStartup(_ ordinal: Int, of groups: NodeGroups) throws(StorageError) -> StartupPlan? {
            let shard = groups.all[ordinal]
            do throws(StorageError) {
                return try replicaDirectory(of: shard, in: groups.cluster).planStartup(
                    environment(of: ordinal, groups, progressHandler: startupCheckHandler(of: ordinal, groups)))
            } catch {
                guard !shard.isMap, error.kind == .interrupted || error.kind == .full else { throw error }
                if error.kind == .full { closedReplicas.add(ordinal, table: nil) }
                return nil
            }
        }

        /// Opens a replica at startup. Returns nil if the replica was quarantined, or needs a long check.
        func openAtStartup(_ ordinal: Int, of groups: NodeGroups, _ queues: StorageThreads.Queues, verdict: StartupPlan?)
            throws(StorageError) -> Replica?
        {
            let shard = groups.all[ordinal]
            do throws(StorageError) {
                return try open(ordinal, of: groups, queues, verdict: verdict, progressHandler: startupCheckHandler(of: ordinal, groups))
            } catch {
                guard error.wasDetectedInAdvance, !shard.isMap else {
                    if error.kind == .interrupted || tryQuarantine(shard, of: groups.cluster, after: error) { return nil }
                    throw error
                }
                closedReplicas.add(ordinal, table: nil)
                return nil
            }
        }

        /// Returns the handler that defers long checks. Nil for the map: the node can't serve without the map, so it waits for that check.
        private func startupCheckHandler(of ordinal: Int, _ groups: NodeGroups) -> StorageEnvironment.IntegrityCheckHandler? {
            groups.all[ordinal].isMap ? nil : closedReplicas.startupCheckHandler(of: ordinal)
        }

        /// Quarantines a damaged replica, if that is allowed. Returns true if an empty replica may now replace it.
        func tryQuarantine(_ shard: ShardDescription, of cluster: ClusterDescription, after error: StorageError) -> Bool {
            guard error.kind == .damaged, folders.shouldQuarantine(damaged: shard, of: cluster) else { return false }
            do throws(StorageError) {
                let path = try folders.quarantine(shard)
                NodeLog.forShard(shard.name, log).error(
                    "\(error.cause); the replica is set aside in \(path), and an empty one takes its place")
                return true
            } catch {
                NodeLog.forShard(shard.name, log).error("the damaged replica can't be set aside: \(error)")
                return false
            }
        }

        /// Keeps a damaged replica closed until the next start.
        func keepClosed(_ ordinal: Int, _ shard: ShardDescription, after error: StorageError) {
            closedReplicas.recordStop(of: ordinal, because: error.description)
            NodeLog.forShard(shard.name, log).error("only this shard stops here. Stop the node before you repair it. \(error)")
        }

        func open(
            _ ordinal: Int, of groups: NodeGroups, _ queues: StorageThreads.Queues, isWitness: Bool? = nil, verdict: StartupPlan? = nil,
            progressHandler: StorageEnvironment.IntegrityCheckHandler?
        ) throws(StorageError) -> Replica {
            let (cluster, shard) = (groups.cluster, groups.all[ordinal])
            // Keep the map's folder private, since it holds the password hashes of ACL SETUSER. If this fails, `open` reports why.
            if shard.isMap { mkdir("\(directory)/\(shard.folder)", 0o700) }
            let files = try replicaDirectory(of: shard, in: cluster, isWitness: isWitness).open(
                ledgerExecutor: queues.ledger, tableExecutor: queues.table, writerExecutor: queues.writer,
                snapshotExecutor: queues.snapshots, readerExecutor: queues.reader,
                handlers: makeStorageHandlers(ordinal, shard, mailboxes[groups.loopIndexes[ordinal]]),
                nodeNames: Dictionary(uniqueKeysWithValues: cluster.nodes.map { ($0.id, $0.name) }), verdict: verdict,
                environment: environment(of: ordinal, groups, progressHandler: progressHandler),
                random: { UInt64.random(in: .min ... .max) })
            return Replica(shard: shard, files: files, queues: queues)
        }

        private func replicaDirectory(of shard: ShardDescription, in cluster: ClusterDescription, isWitness: Bool? = nil)
            throws(StorageError) -> ReplicaDirectory
        {
            var replica = try ReplicaDirectory(
                nodeDirectory: directory, owner: ReplicaOwner(cluster, node, shard), folder: shard.folder,
                createsReplicaAsWitness: isWitness ?? shard.witnesses.contains(node.id))
            replica.replacesLostReplica = folders.membershipMarkers.contains(shard.name)
            return replica
        }

        private func environment(of ordinal: Int, _ groups: NodeGroups, progressHandler: StorageEnvironment.IntegrityCheckHandler?)
            -> StorageEnvironment
        {
            let (cluster, name) = (groups.cluster, groups.all[ordinal].name)
            var limits = StorageLimits()
            limits.logBytesMax = cluster.settings.logBytesMax
            limits.snapshotsKeptMax = cluster.settings.snapshotsMax
            limits.setDiskReserve(UInt64(cluster.settings.diskReserveBytes))
            limits.shrinkToFit(cacheBudget)
            let replicaCount = assignedShardCount(in: cluster)
            limits.tune(forReplicaCount: replicaCount)
            writeBudget.divide(amongReplicas: replicaCount)
            limits.shrinkToFit(writeBudget)
            var environment = StorageEnvironment.onRealFileSystem(limits: limits, cacheBudget: cacheBudget)
            environment.batchWritePacer = batchWritePacer
            environment.writeMemoryBudget = writeBudget
            environment.keyExpiryStatistics = keyExpiryStatistics
            environment.snapshotRegistry = snapshotRegistry
            environment.onIntegrityCheckProgress = progressHandler
            environment.onOpeningStep = { [start] in start.record($0, of: name, replica: ordinal) }
            return environment
        }

        private func makeStorageHandlers(_ ordinal: Int, _ shard: ShardDescription, _ mailbox: StorageMailbox) -> StorageHandlers {
            let shardLog = NodeLog.forShard(shard.name, log)
            return StorageHandlers(
                onCompletion: { mailbox.post($0, fromShard: ordinal) },
                onFailure: { exit(after: $0) },
                onStall: { shardLog.warning("\($0)") },
                onOperatorNotice: { shardLog.warning("\($0)") })
        }

        /// Exits the process without a retry, a reply or cleanup. The next start recovers from the files.
        func exit(after error: StorageError) -> Never {
            log.critical("\(error)")
            LineOutput.standardError.flush()
            _exit(ExitFailure(error).code)
        }
    }

    private let directory: String
    private let opener: ReplicaOpener
    private let lock: NodeDirectoryLock
    /// When this process got the lock. Any earlier process that held the lock had ended by then.
    let directoryLockedAt: Instant
    private let threads: StorageThreads
    private let replicas: Mutex<[Int: Replica]>
    /// Nil if the start has opened all replicas itself.
    private let deferredOpenings: DeferredOpenings?
    private let rebuildCounter = Atomic(0)
    /// Serializes the addition and removal of replicas.
    private let replicaChangeQueue = DispatchQueue(label: "decree.replicas")

    var closedReplicas: ClosedReplicas { opener.closedReplicas }
    var keyExpiryStatistics: KeyExpiryStatistics { opener.keyExpiryStatistics }
    var writeBudget: WriteMemoryBudget { opener.writeBudget }

    init(directory: String, groups: NodeGroups, node: NodeDescription, mailboxes: [StorageMailbox], start: StartReport, log: Logger)
        throws(ExitFailure)
    {
        self.directory = directory
        let memory = MemoryLimit.ofProcess
        NonblockingReads.setPrefetchBudget(byteCount: memory.usableBytes)
        let cacheBudget = CacheBudget(byteCount: groups.cluster.settings.cacheBytes ?? memory.defaultCacheBytes)

        do throws(StorageError) {
            lock = try NodeDirectoryLock(directory: directory)
            directoryLockedAt = BootClock.now
            ReplicaFolders(in: directory).finishDeletions()
            try Self.checkDirectoryMatchesCluster(directory, groups.cluster)
            try StorageEnvironment.onRealFileSystem().fileSystem.makeDirectory("\(directory)/\(ClusterDescription.mapName)")
            threads = try StorageThreads()
            opener = ReplicaOpener(
                directory: directory, node: node, mailboxes: mailboxes, cacheBudget: cacheBudget, start: start, log: log)
            let (opened, deferred) = try Self.openAll(groups, opener, threads)
            replicas = Mutex(opened)
            deferredOpenings = deferred
        } catch {
            throw ExitFailure(error)
        }
    }

    /// Opens in parallel the replicas that the cluster file assigns to the node, and those that are already on disk. Creates new replicas
    /// only after the cluster file has passed the range check. Otherwise a refused file would leave directories behind, and the node could
    /// not start with the previous cluster file either (`checkDirectoryMatchesCluster`).
    ///
    /// If a former start has made these checks with the same shards, a node with many replicas defers opening most of them.
    private static func openAll(_ groups: NodeGroups, _ opener: ReplicaOpener, _ threads: StorageThreads) throws(StorageError)
        -> (opened: [Int: Replica], deferred: DeferredOpenings?)
    {
        let directory = opener.directory
        let node = opener.node
        var replicas: [Int: Replica] = [:]
        var damages: [(ordinal: Int, error: StorageError)] = []
        func openEach(_ ordinals: [Int], _ verdicts: [Int: StartupPlan] = [:]) throws(StorageError) {
            let queues = ordinals.map { _ in threads.makeQueues() }
            let opened = threads.runOnLedgerThreads(queues) { (index) throws(StorageError) in
                try opener.openAtStartup(ordinals[index], of: groups, queues[index], verdict: verdicts[ordinals[index]])
            }
            for (index, result) in opened.enumerated() {
                if case .success(let replica?) = result { replicas[ordinals[index]] = replica } else { queues[index].stop() }
            }
            for case (let ordinal, .failure(let error)) in zip(ordinals, opened) {
                guard error.kind == .damaged, !groups.all[ordinal].isMap else { throw error }
                damages.append((ordinal, error))
            }
        }
        let ordinals = groups.all.indices.filter { hasReplica(of: groups.all[$0], directory, groups.cluster, node) }
        opener.start.timeline.beginOpening(ordinals, at: BootClock.now)
        do throws(StorageError) {
            try recordLostReplicas(of: groups.cluster, opener)
            let shardCount = ordinals.count { !groups.all[$0].isMap }
            let stored = ordinals.filter { ReplicaPaths.isReplica("\(directory)/\(groups.all[$0].folder)") }
            let checkedRanges = shardCount > DeferredOpenings.replicasOpenedAtStartMax ? CheckedRanges(in: directory) : nil
            let defers = stored == ordinals && checkedRanges?.covers(groups.cluster) == true
            // The transport needs the map's and the cluster's identity for its first message.
            let identifying = [ClusterDescription.mapID, groups.cluster.history.shardIdentifyingCluster]
            let deferred = defers ? ordinals.filter { !identifying.contains(groups.all[$0].id) } : []
            for ordinal in deferred { opener.closedReplicas.addUnopened(ordinal) }
            let inspected = Set(stored).subtracting(deferred).sorted()
            let (verdicts, refusals) = try inspectAllReplicas(inspected, shardCount: shardCount, groups, opener, threads)
            for (ordinal, error) in refusals where !opener.tryQuarantine(groups.all[ordinal], of: groups.cluster, after: error) {
                guard !groups.all[ordinal].isMap else { throw error }
                damages.append((ordinal, error))
            }
            try openEach(verdicts.keys.sorted(), verdicts)
            if let first = damages.first, damages.count == shardCount { throw first.error }
            for (ordinal, error) in damages { opener.keepClosed(ordinal, groups.all[ordinal], after: error) }
            let postponed = Set(opener.closedReplicas.ordinals)
            let isChecked = defers ? false : try checkRanges(of: ordinals, groups, opened: replicas, opener)
            try openEach(ordinals.filter { replicas[$0] == nil && !postponed.contains($0) })
            if let failed = damages.first(where: { !postponed.contains($0.ordinal) }) { throw failed.error }
            recordMembership(replicas.values.filter(\.hasBeenMember).map(\.shard), opener)
            // Without the record, the next start only takes longer.
            if isChecked { try? checkedRanges?.record(groups.cluster) }
            for ordinal in replicas.keys { opener.start.enter(.opening, replica: ordinal) }
            let openings = try defers ? DeferredOpenings(of: deferred, threads) : nil
            for _ in deferred { opener.start.recordDeferredOpening() }
            return (replicas, openings)
        } catch {
            for replica in replicas.values { replica.close() }
            threads.stop()
            throw error
        }
    }

    /// Runs the `RangeCheck`. Returns false if it has warned, or damage has kept it from seeing a replica.
    private static func checkRanges(of ordinals: [Int], _ groups: NodeGroups, opened: [Int: Replica], _ opener: ReplicaOpener)
        throws(StorageError) -> Bool
    {
        let postponed = opener.closedReplicas.ordinals
        let withKeys = ordinals.filter { opened[$0]?.files.ledgerState.identity.incarnation.isWitness != true }
        var stored: [ShardID: StoredKeyLookup?] = [:]
        for ordinal in withKeys {
            let path = opener.folders.path(of: groups.all[ordinal])
            var keys = opened[ordinal].map { StoredKeyLookup(replica: path, keyTransfers: $0.files.keyTransfers) }
            do throws(StorageError) {
                if postponed.contains(ordinal) { keys = try StoredKeyLookup(StoredReplica(directory: path)) }
            } catch {
                // Skip a damaged replica, and still check the ranges of the other shards.
                guard error.kind == .damaged else { throw error }
                continue
            }
            stored.updateValue(keys, forKey: groups.all[ordinal].id)
        }
        do throws(StorageError) {
            let warnings = try RangeCheck(groups.cluster, shards: stored).run()
            for warning in warnings { opener.log.warning("\(warning)") }
            return warnings.isEmpty && stored.count == withKeys.count
        } catch {
            // Only warn about damage. The damaged table is rebuilt later, when its running replica hits the damage.
            guard error.kind == .damaged else { throw error }
            opener.log.warning("the shards' ranges can't be checked: \(error)")
            return false
        }
    }

    /// Inspects all replicas before writing to any, so that a failed start leaves the files untouched. Returns the verdicts, and the damage
    /// errors that do not prevent the start.
    private static func inspectAllReplicas(
        _ ordinals: [Int], shardCount: Int, _ groups: NodeGroups, _ opener: ReplicaOpener, _ threads: StorageThreads
    )
        throws(StorageError) -> (verdicts: [Int: StartupPlan], refusals: [(ordinal: Int, error: StorageError)])
    {
        let queues = ordinals.map { _ in threads.makeQueues() }
        let results = threads.runOnLedgerThreads(queues) { (index) throws(StorageError) in
            try opener.inspectAtStartup(ordinals[index], of: groups)
        }
        for own in queues { own.stop() }
        var verdicts: [Int: StartupPlan] = [:]
        var refusals: [(ordinal: Int, error: StorageError)] = []
        for (ordinal, result) in zip(ordinals, results) {
            switch result {
            case .success(let verdict): verdicts[ordinal] = verdict
            case .failure(let error) where error.kind == .damaged: refusals.append((ordinal, error))
            case .failure(let error): throw error
            }
        }
        let stopped = refusals.filter { !opener.folders.shouldQuarantine(damaged: groups.all[$0.ordinal], of: groups.cluster) }
        if let map = stopped.first(where: { groups.all[$0.ordinal].isMap }) { throw map.error }
        if let first = stopped.first, stopped.count == shardCount { throw first.error }
        return (verdicts, refusals)
    }

    /// Records which replicas' directories are missing, before empty ones replace them. Throws if a shard has lost its only replica.
    private static func recordLostReplicas(of cluster: ClusterDescription, _ opener: ReplicaOpener) throws(StorageError) {
        let membershipMarkers = opener.folders.membershipMarkers
        let missing = membershipMarkers.lostShardNames(by: opener.node.name)
        guard !missing.isEmpty else { return }
        try membershipMarkers.add(missing)
        let lostShardNames = try opener.folders.lostShardNames(of: cluster, at: opener.node)
        for name in lostShardNames {
            NodeLog.forShard(name, opener.log).warning("\(opener.directory)/\(name) is missing: an empty replica takes its place")
        }
        for name in missing where !lostShardNames.contains(name) { try membershipMarkers.remove(name) }
    }

    /// Records the shards in `ReplicaMembershipMarkers`. A failure, such as a full disk, is only logged, and the next start tries again.
    private static func recordMembership(_ shards: [ShardDescription], _ opener: ReplicaOpener) {
        do throws(StorageError) {
            try opener.folders.membershipMarkers.add(shards.filter { !$0.isMap }.map(\.name))
        } catch {
            opener.log.warning("a start would not notice the loss of a shard's directory: \(error)")
        }
    }

    /// The indexes in `cluster.shards` of the shards that have a replica on the node.
    static func localShardIndexes(_ directory: String, _ cluster: ClusterDescription, _ node: NodeDescription) -> [Int] {
        cluster.shards.indices.filter { hasReplica(of: cluster.shards[$0], directory, cluster, node) }
    }

    private static func hasReplica(of shard: ShardDescription, _ directory: String, _ cluster: ClusterDescription, _ node: NodeDescription)
        -> Bool
    {
        ShardHost.opensReplicaAtStartup(shard, of: cluster, at: node.id, isOnDisk: ReplicaPaths.isReplica("\(directory)/\(shard.folder)"))
    }

    func replica(ofShard ordinal: Int) -> OpenReplica? { replicas.withLock { $0[ordinal]?.files } }

    /// What each ledger held when it was opened. Nil while a replica has yet to open.
    var ledgerStatesAtOpen: [LedgerState]? {
        closedReplicas.ordinals.allSatisfy { closedReplicas.stopReason(of: $0) != nil }
            ? replicas.withLock { $0.values.map(\.files.ledgerState) } : nil
    }

    /// How long the commits of each shard's ledger took, by the shard's name.
    var commitTimes: [String: DurationHistogram] {
        Dictionary(uniqueKeysWithValues: replicas.withLock { $0 }.values.map { ($0.shard.name, $0.files.ledger.commitDurations) })
    }

    // MARK: While the node runs

    /// Opens an empty replica. Calls `completion` on another thread.
    func addReplica(
        ofShard ordinal: Int, of groups: NodeGroups, isWitness: Bool,
        completion: @escaping @Sendable (Result<Void, StorageError>) -> Void
    ) {
        replicaChangeQueue.async { [self] in
            completion(Result { () throws(StorageError) in _ = try open(ordinal, of: groups, isWitness: isWitness, progressHandler: nil) })
        }
    }

    private func open(_ ordinal: Int, of groups: NodeGroups, isWitness: Bool?, progressHandler: StorageEnvironment.IntegrityCheckHandler?)
        throws(StorageError) -> Replica
    {
        let queues = threads.makeQueues()
        do throws(StorageError) {
            let replica = try opener.open(ordinal, of: groups, queues, isWitness: isWitness, progressHandler: progressHandler)
            replicas.withLock { $0[ordinal] = replica }
            return replica
        } catch {
            queues.stop()
            throw error
        }
    }

    /// How many tables and ledgers were rebuilt since the process started. A check that finds no damage does not count.
    var rebuildCount: Int { rebuildCounter.load(ordering: .relaxed) }

    /// Closes a replica whose table or ledger has failed. Calls `completion` on another thread.
    func closeReplica(ofShard ordinal: Int, completion: @escaping @Sendable () -> Void) {
        replicaChangeQueue.async { [self] in
            closedReplicas.add(ordinal, table: replica(ofShard: ordinal)?.table.path)
            replicas.withLock { $0.removeValue(forKey: ordinal) }?.close()
            completion()
        }
    }

    /// Reopens a closed replica's files. Calls `completion` on another thread, unless the node stops meanwhile.
    func reopenReplica(ofShard ordinal: Int, of groups: NodeGroups, completion: @escaping @Sendable (ReopeningResult) -> Void) {
        let shard = groups.all[ordinal]
        if closedReplicas.stopReason(of: ordinal) != nil { return completion(.stopped) }
        let isFirst = deferredOpenings?.tryEnqueue(ordinal) { [self] in
            defer { opener.start.recordEndOfDeferredOpening() }
            guard !closedReplicas.isStopping else { return }
            let result = reopen(ordinal, of: groups, isFirst: true)
            if !closedReplicas.isStopping { completion(result) }
        }
        if isFirst == true { return }
        // Exit if the ledger has vanished, since reopening would silently create an empty replica.
        let ledgerPath = opener.folders.path(of: shard) + "/ledger.sqlite"
        if access(ledgerPath, F_OK) != 0 {
            opener.exit(after: StorageError(.inputOutput, "\(ledgerPath) disappeared while in use: put it back, and start again"))
        }
        closedReplicas.enqueue { [self] in
            let result = reopen(ordinal, of: groups)
            if !closedReplicas.isStopping { completion(result) }
        }
    }

    func expediteOpening(ofShard ordinal: Int, for demand: OpeningOrder.Demand) { deferredOpenings?.record(demand, for: ordinal) }

    /// - Parameter isFirst: the start has deferred this opening. A long check is postponed, so that it holds up no other replica.
    private func reopen(_ ordinal: Int, of groups: NodeGroups, isFirst: Bool = false) -> ReopeningResult {
        let shard = groups.all[ordinal]
        let log = NodeLog.forShard(shard.name, opener.log)
        do throws(StorageError) {
            let handler = isFirst ? closedReplicas.startupCheckHandler(of: ordinal) : closedReplicas.progressHandler(of: ordinal, log: log)
            let replica = try open(ordinal, of: groups, isWitness: nil, progressHandler: handler)
            if !isFirst, closedReplicas.hasRebuilt(ordinal, nowUsing: replica.files.table.path) {
                rebuildCounter.add(1, ordering: .relaxed)
            }
            closedReplicas.remove(ordinal)
            if replica.hasBeenMember { recordMembership(shard: ordinal) }
            Self.logReplicaState(replica.files, of: groups.cluster, to: log)
            return .opened
        } catch {
            switch error.kind {
            case .interrupted: return .postponed
            case .busy, .full:
                closedReplicas.recordBlocker(of: ordinal, String(error.cause))
                log.warning("\(error.cause); the replica tries again")
                return .postponed
            case .damaged where opener.tryQuarantine(shard, of: groups.cluster, after: error):
                return reopen(ordinal, of: groups, isFirst: isFirst)
            case .damaged where !shard.isMap && hasWorkingShard(besides: ordinal, of: groups):
                opener.keepClosed(ordinal, shard, after: error)
                return .stopped
            default: opener.exit(after: error)
            }
        }
    }

    private func hasWorkingShard(besides ordinal: Int, of groups: NodeGroups) -> Bool {
        // A replica is listed in `closedReplicas` from when it closes until it is open again.
        let closed = closedReplicas.ordinals.filter { closedReplicas.stopReason(of: $0) == nil }
        return (closed + replicas.withLock { Array($0.keys) }).contains { $0 != ordinal && $0 != groups.ordinal(ClusterDescription.mapID) }
    }

    func recordMembership(shard ordinal: Int) {
        replicaChangeQueue.async { [self] in
            if let shard = replicas.withLock({ $0[ordinal]?.shard }) { Self.recordMembership([shard], opener) }
        }
    }

    func canQuarantine(_ shard: ShardDescription) -> Bool { opener.folders.canQuarantine(shard) }

    /// Closes a replica, and deletes or quarantines its files. Calls `completion` on another thread.
    func removeReplica(
        ofShard ordinal: Int, of groups: NodeGroups, keepsFiles: Bool, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void
    ) {
        replicaChangeQueue.async { [self] in
            let (shard, replica) = (groups.all[ordinal], replicas.withLock { $0.removeValue(forKey: ordinal) })
            guard replica != nil || closedReplicas.stopReason(of: ordinal) != nil else { return completion(.success(())) }
            replica?.close()
            // Divide the write budget again. Replicas that the map no longer assigns to this node keep their share while they are open.
            let remaining = replicas.withLock { Array($0.values) }
            let openCount = remaining.count { !$0.shard.isMap }
            writeBudget.divide(amongReplicas: max(openCount, opener.assignedShardCount(in: groups.cluster)))
            let result = Result { () throws(StorageError) in
                guard keepsFiles else { return try opener.folders.delete(shard) }
                let path = try opener.folders.quarantine(shard)
                closedReplicas.remove(ordinal)
                let what = replica == nil ? "the damaged replica" : "the group has replaced this replica, which"
                NodeLog.forShard(shard.name, opener.log).warning("\(what) is set aside in \(path)")
            }
            completion(result)
        }
    }

    /// Deletes the files of a shard that this process never opened. Calls `completion` on another thread.
    func removeFolder(of shard: ShardDescription, completion: @escaping @Sendable (Result<Void, StorageError>) -> Void) {
        replicaChangeQueue.async { [self] in completion(Result { () throws(StorageError) in try opener.folders.delete(shard) }) }
    }

    /// Logs the state of each replica, and warns if it does not vote.
    func logReplicaState(_ cluster: ClusterDescription, to log: Logger) {
        for path in ReplicaPaths.quarantinedFolders(in: directory) {
            log.warning("\(path) has a replica that was set aside: keep it until decree status --check passes")
        }
        for shard in cluster.removedShards where ReplicaPaths.isReplica("\(directory)/\(shard.folder)") {
            NodeLog.forShard(shard.name, log).notice("the shard has been removed: the next decree apply deletes its files here")
        }
        for (ordinal, shard) in cluster.shards.enumerated() {
            if let replica = replica(ofShard: ordinal) { Self.logReplicaState(replica, of: cluster, to: NodeLog.forShard(shard.name, log)) }
        }
    }

    private static func logReplicaState(_ replica: OpenReplica, of cluster: ClusterDescription, to log: Logger) {
        let identity = replica.ledgerState.identity
        log.notice(
            """
            incarnation \(identity.incarnation), start \(identity.boot.count), \
            chosen up to \(replica.ledgerState.chosenUpTo), applied up to \(replica.appliedUpToAtOpen)
            """)
        if let reporter = replica.ledgerState.membership.reporter {
            log.warning("this replica does not vote: \(NoticeText.olderCopy(rememberedBy: reporter, cluster))")
        } else if replica.ledgerState.membership.stage == .notMember {
            log.warning("this replica is not a member of its group and does not vote: see decree replace and decree apply")
        }
    }

    /// Writes the applied entries to disk and closes the files. Blocks until they are closed.
    func close() {
        opener.start.stop()
        closedReplicas.interruptChecks()
        for _ in 0..<(deferredOpenings?.stop() ?? 0) { opener.start.recordEndOfDeferredOpening() }
        closedReplicas.waitForReopenings()
        replicaChangeQueue.sync {
            for replica in replicas.withLock({ $0.values }) { replica.close() }
        }
        threads.stop()
        lock.release()
    }

    /// Refuses a directory that holds an unfinished restore, a second cluster, or a replica of a shard that the cluster file does not list.
    /// Otherwise a shard that was renamed in the cluster file would silently start empty, and a removed shard would be forgotten.
    static func checkDirectoryMatchesCluster(_ directory: String, _ cluster: ClusterDescription) throws(StorageError) {
        try UnfinishedRestoreMarker.checkIsAbsent(in: directory)
        try SecondCluster.checkNoMarkerExists(directory)
        let membershipMarkers = ReplicaMembershipMarkers(in: directory)
        try membershipMarkers.checkIsReadable()
        let names = try FileLookup.names(in: directory)
        for name in names where membershipMarkers.contains(name) { _ = try FileLookup.names(in: "\(directory)/\(name)") }
        let known = Set((cluster.shards + cluster.removedShards).map(\.name))
        let isReplica = { (name: String) in ReplicaPaths.hasLedger("\(directory)/\(name)") }
        guard let other = names.sorted().first(where: { !known.contains($0) && isReplica($0) }) else { return }
        throw StorageError(
            .foreign,
            "\(directory) holds a replica of shard '\(other)', which the cluster file does not have: start with the file that the cluster or its backup has"
        )
    }
}
