import DecreeClusterFile
import DecreeNodeDirectory
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeSQLite
import DecreeSharding
import DecreeStatus
import DecreeStorage
import NIOCore

extension MapFollower {
    func reply(to request: NodeAdminRequest) async -> AdministrationReply {
        do throws(ExitFailure) {
            switch request {
            case .clusterMapCommand(let arguments):
                return try await reply(toMap: arguments.first?.uppercased(), Array(arguments.dropFirst()))
            case .findMedianKey(let shard): return .encodedResult(try medianKey(of: shard))
            case .changeUsers(let request): return await users.reply(to: request)
            case .recordBackupRecoveryPoint(let age):
                try await table.recordBackupTime(millisecondsAgo: UInt64(age))
                return .done
            case .restartAsSingleNodeCluster:
                guard control != nil else {
                    throw .configuration("this node runs inside another program: stop that, and use decree restore")
                }
                guard (try? await runtime.report().get())?.status.shards.contains(where: { $0.leader == nil || !$0.hasReplica }) == true
                else {
                    throw .configuration("every shard has a leader: there is nothing to recover")
                }
                try await checkCanRestart()
                requestStopOrRestart(.recover)
                return .done
            case .readRecoveryReport:
                guard let recovery = control?.recovery else {
                    throw .configuration("it has started again, and only its log says whether it has recovered")
                }
                return .encodedResult(Array(try recovery.get().joined(separator: "\n").utf8))
            case .adoptClusterFile(let text):
                guard control != nil else {
                    throw .configuration("this node runs inside another program, whose files it leaves alone: use decree apply")
                }
                let file = try ParsedFile(text: text)
                try configuration.checkRemovals(in: file.cluster)
                try await adopt(try await checkedConfiguration(for: file), edit: file)
                restartIfNeeded()
                return .done
            }
        } catch {
            return .refused((error.isUnavailable ? "UNAVAILABLE " : "ERR ") + error.description)
        }
    }

    private func reply(toMap verb: String?, _ arguments: [String]) async throws(ExitFailure) -> AdministrationReply {
        switch (verb, arguments.count) {
        case (nil, 0): return .encodedResult(Array(JSONText.of(try await readCurrentMap()).utf8))
        case ("CHECK", 1): return .encodedResult(Array(try await effect(of: try ParsedFile(text: arguments[0])).rawValue.utf8))
        case ("SET", 2): try await compareAndSetMap(try ClusterMap(json: arguments[1]), atEpoch: arguments[0])
        case ("TAKE", 1): try await applyMap(try ClusterMap(json: arguments[0]))
        case ("TAKE", 2): return try await adoptMapAndFile(try ClusterMap(json: arguments[0]), try ParsedFile(text: arguments[1]))
        case ("FINISH", 1):
            let former = try await readCurrentMap()
            guard String(former.epoch) == arguments[0] else { throw ClusterMap.conflict }
            if former.change != nil { try await replaceMap(former, with: ClusterMap(epoch: former.epoch, rows: former.rows)) }
        case ("CLAIM", 0):
            guard knowsMap else { throw .unavailable("this node does not run with the map yet: see decree status") }
            try await claim.replaceClaim()
        default: throw .usage("write DECREE MAP [CHECK file | SET epoch map | TAKE map [file] | FINISH epoch | CLAIM], or use decree apply")
        }
        return .done
    }

    private func readCurrentMap() async throws(ExitFailure) -> ClusterMap {
        guard let map = try await table.read() else { throw .unavailable("the map has only just begun: try again") }
        return map
    }

    private func checkedConfiguration(for sent: ParsedFile) async throws(ExitFailure) -> NodeConfiguration {
        let next = try configuration.changed(to: sent)
        try await checkAccess(of: next)
        try await checkNotOpenToAll(for: next)
        return next
    }

    private func effect(of file: ParsedFile) async throws(ExitFailure) -> ClusterFileEffect {
        let next = try await checkedConfiguration(for: file)
        if control != nil, clusterAtStartup.needsRestart(for: next.cluster) { return .restart }
        return next.rows == configuration.rows ? .same : .live
    }

    private func compareAndSetMap(_ map: ClusterMap, atEpoch expected: String) async throws(ExitFailure) {
        try await users.checkClientsAreAdmitted()
        let former = try await readCurrentMap()
        // The answer to an earlier attempt may have been lost.
        if former.epoch == map.epoch, former.rows == map.rows { return }
        guard String(former.epoch) == expected, map.epoch > former.epoch else { throw ClusterMap.conflict }
        // If the stored map is newer than this node's copy, check the change against the stored map, which other nodes may be using.
        let isBehind = former.epoch > max(epoch, ClusterMap.firstEpoch)
        let known = if isBehind { try former.rows.cluster(source: "the map") } else { configuration.cluster }
        if let blocker = known.blocker(to: try map.rows.cluster(source: "the new map")) { throw .configuration(blocker) }
        try await replaceMap(former, with: map)
    }

    private func replaceMap(_ former: ClusterMap, with map: ClusterMap) async throws(ExitFailure) {
        guard try await table.replace(former, with: map) else { throw ClusterMap.conflict }
    }

    /// Adopts a map, stores the cluster file that it was made from, and restarts the node if its settings changed. Failing to store the
    /// file is not fatal, since the node can start without it.
    private func adoptMapAndFile(_ map: ClusterMap, _ file: ParsedFile) async throws(ExitFailure) -> AdministrationReply {
        guard map.epoch >= epoch else { throw ClusterMap.conflict }
        guard map.rows == file.rows, map.epoch > ClusterMap.firstEpoch else { throw .usage("this map was not made from this file") }
        var next = try await checkedConfiguration(for: file)
        var reply = AdministrationReply.done
        if control != nil, next.file.rows != file.rows {
            do throws(ExitFailure) {
                try file.store(at: next.path)
                next.file = file
            } catch {
                reply = .progressText(
                    "keeps its former cluster file, and starts from its copy of the map: \(error); copy the new file there, since a new disk needs it"
                )
            }
        }
        try await adopt(next, map: map)
        restartIfNeeded()
        return reply
    }

    private func medianKey(of name: String) throws(ExitFailure) -> [UInt8] {
        let cluster = configuration.cluster
        let path = "\(configuration.directory)/\(name)"
        guard let shard = cluster.shards.first(where: { $0.name == name }), ReplicaPaths.isReplica(path) else {
            throw .configuration("this node has no replica of such a shard: see decree status for those that have")
        }
        let sample: [(key: [UInt8], byteCount: Double)]
        do throws(StorageError) { sample = try KeySampler.sampleKeys(inReplica: path) } catch { throw ExitFailure(error) }
        let keys = sample.map { (key: Database.name(of: $0.key), byteCount: $0.byteCount) }.filter { shard.keys.contains($0.key) }
        guard let balancedSplitKey = cluster.settings.families.balancedSplitKey(of: keys) else {
            throw .configuration("\(name) has no middle: its table's file has fewer than two keys or families of keys")
        }
        return balancedSplitKey
    }
}
