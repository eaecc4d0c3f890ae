import DecreeEncryption
import DecreeGateway
import DecreeInvariants
import DecreeLoops
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeSharding
import DecreeStatus
import DecreeStorage
import DecreeTransport
import Glibc

/// Composes a node's status from what its parts on all event loops report. Confined to one of them.
final class StatusSource: NodeStatusProvider {
    private struct ShardState {
        let id: ShardID
        /// Nil if this node has no replica of the shard.
        let report: ShardReport?
        let remoteLeader: NodeID?
        let queueLengths: ShardQueueLengths
        let isReopening: Bool
        let isUnopened: Bool
    }

    private struct LoopState {
        let shards: [ShardState]
        let peers: [PeerStatus]
        let transport: TransportCounters?
        let sourcesOfUnservedShards: [String: String]

        init(_ own: NodeShards) {
            shards = own.loopIndexes.indices.filter(own.owns).map {
                ShardState(
                    id: own.groups.all[$0].id, report: own.server($0)?.report, remoteLeader: own.access($0)?.leader,
                    queueLengths: own.queueLengths($0),
                    isReopening: own.table.reopeningOrdinals.contains($0), isUnopened: own.table.unopenedOrdinals.contains($0))
            }
            peers = own.transport?.status() ?? []
            transport = own.transport?.counters
            sourcesOfUnservedShards = own.unreachableShardProbe?.sourcesOfUnservedShards ?? [:]
        }
    }

    var map = StatusDocument.Map()
    /// The map's identity, or 0 while the node does not know it.
    var mapIdentity: UInt64 = 0
    private let context: NodeContext
    private let shards: NodeShards
    private let startedAt = WallClock.microseconds()

    init(_ context: NodeContext, shards: NodeShards) {
        self.context = context
        self.shards = shards
    }

    private var cluster: ClusterDescription { shards.groups.cluster }

    func statusJSON(completion: @escaping (String) -> Void) {
        context.disk.startScan()
        gatherStatus { document, _ in completion(JSONText.of(document)) }
    }

    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {
        context.disk.startScan()
        gatherStatus { [self] document, _ in completion(Self.infoSections(document) + nodeInfoSections(document)) }
    }

    func resetStatistics() { context.storage.keyExpiryStatistics.reset() }

    /// The node's fields for `INFO`. The ledgers are reported as Redis's append-only file.
    private func nodeInfoSections(_ document: StatusDocument) -> [(section: String, fields: [(String, String)])] {
        let expired = context.storage.keyExpiryStatistics.counts
        let ledgerBytes = context.disk.sizes.replicas.values.reduce(0) { $0 + $1.ledgerBytes + $1.ledgerWALBytes }
        let canWrite = document.shards.allSatisfy { $0.hasRoom != false && $0.stall == nil }
        return [
            ("Server", [("run_id", context.sharedInfo.runID)]),
            ("Persistence", [("aof_last_write_status", canWrite ? "ok" : "err"), ("aof_current_size", String(ledgerBytes))]),
            ("Stats", [("expired_keys", String(expired.keys)), ("expired_fields", String(expired.fields))]),
            // Redis's name for the same number.
            ("Stats", [("expired_subkeys", String(expired.fields))]),
        ]
    }

    private static func infoSections(_ document: StatusDocument) -> [(section: String, fields: [(String, String)])] {
        // Report the role as master, since every node accepts writes.
        var replication = [("role", "master"), ("connected_slaves", "0"), ("repl_backlog_active", "0")]
        // Lettuce does not read from a replica whose offset is 0, but even a node without shards can forward reads.
        let offset = max(document.shards.reduce(0) { $0 + $1.appliedUpTo }, 1)
        replication.append(("master_repl_offset", String(offset)))
        replication += [("cluster", document.cluster), ("node", document.node), ("datacenter", document.datacenter)]
        for shard in document.shards {
            let fields: [String] = [
                "keys=\(shard.keys)", "role=\(shard.role)", "leader=\(shard.leader ?? "")",
                "ballot=\(shard.promised.round).\(shard.promised.node)", "chosen=\(shard.chosenUpTo)", "applied=\(shard.appliedUpTo)",
                "compacted=\(shard.compactedUpTo ?? 0)", "room=\(shard.hasRoom == false ? "no" : "yes")",
                "level=\(shard.featureLevel ?? 1)", "reads=\(shard.reads ?? "")",
                "read_lease=\(shard.holdsReadLease == true ? "yes" : "no")",
            ]
            replication.append((shard.name, fields.joined(separator: ",")))
        }
        for peer in document.peers { replication.append(("peer_\(peer.node)", peer.path)) }
        let forwarded = document.shards.compactMap(\.forwardedReadCount).reduce(0, +)
        return ProcessUsage.infoSections + [("Replication", replication), ("Stats", [("forwarded_reads", String(forwarded))])]
    }

    /// Collects the status, and what else `/metrics` and the status page need.
    func report(of gateway: Gateway, completion: @escaping (NodeReport) -> Void) {
        gatherStatus { document, queueLengths in
            gateway.collectStatistics { completion(NodeReport(status: document, queueLengths: queueLengths, gateway: $0)) }
        }
    }

    private func gatherStatus(completion: @escaping (StatusDocument, [ShardQueueLengths]) -> Void) {
        shards.gather {
            LoopState($0)
        } completion: { [self] loops in
            let first = loops[LoopPlacement.firstLoop]
            guard let counters = first.transport else { return invariant(false, "the first loop has the transport") }
            let states = Dictionary(uniqueKeysWithValues: loops.flatMap(\.shards).map { ($0.id, $0) })
            var document = document(states, first.peers, counters)
            for index in document.shards.indices {
                document.shards[index].awaitsKeysFrom = first.sourcesOfUnservedShards[document.shards[index].name]
            }
            completion(document, cluster.shards.map { states[$0.id]?.queueLengths ?? ShardQueueLengths.empty })
        }
    }

    private func document(_ states: [ShardID: ShardState], _ peers: [PeerStatus], _ counters: TransportCounters) -> StatusDocument {
        let sizes = context.disk.sizes.replicas
        var document = StatusComposer(cluster).document(of: context.node, map: map, peers: peers, counters) { shard in
            // Another loop may not know a new shard yet.
            StatusComposer.GroupInfo(
                report: states[shard.id]?.report, remoteLeader: states[shard.id]?.remoteLeader, fileBytes: sizes[shard.name]?.totalBytes)
        }
        document.map?.identity = mapIdentity == 0 ? nil : hexadecimal(mapIdentity)
        for (index, shard) in cluster.shards.enumerated() where document.shards[index].hasReplica {
            guard let files = context.storage.replica(ofShard: shards.groups.ordinal(shard.id)) else { continue }
            document.shards[index].stall = files.ledger.currentWriteStall?.blockerDescription ?? files.table.writerStall?.blockerDescription
            document.shards[index].longReader = context.disk.sizes.longReaders.descriptionsByShard[shard.name]
            guard document.shards[index].hasKeys else { continue }
            document.shards[index].keyCount = files.table.keyCount
            document.shards[index].tableBytes = sizes[shard.name].map { $0.tableBytes + $0.tableWALBytes }
        }
        for (index, shard) in cluster.shards.enumerated() where states[shard.id]?.isReopening == true {
            let ordinal = shards.groups.ordinal(shard.id)
            document.shards[index].stoppedByDamage = context.storage.closedReplicas.stopReason(of: ordinal)
            guard document.shards[index].stoppedByDamage == nil else { continue }
            document.shards[index].isCheckingTable = true
            document.shards[index].checkProgress =
                states[shard.id]?.isUnopened == true
                ? StatusDocument.Start.unopenedText : context.storage.closedReplicas.progress(of: ordinal)
        }
        document.start = context.start.status
        // A replica whose files are open counts until its event loop has it, so that the count agrees with the shards above.
        document.start?.unopenedCount = states.values.count(where: \.isUnopened)
        document.tableFailures = context.storage.rebuildCount
        document.backupAgeSeconds = context.sharedInfo.backupAge.map { Int64($0.milliseconds / 1000) }
        document.certificate = context.encryption.map { StatusDocument.Certificate($0.expiry) }
        document.processID = getpid()
        document.clockMilliseconds = WallClock.microseconds() / 1000
        document.uptimeSeconds = Int64((WallClock.microseconds() &- startedAt) / 1_000_000)
        document.clients = shards.gateway?.connectedClientCount ?? 0
        document.clientsMax = shards.gateway?.clientsMax
        return document
    }
}

/// A snapshot of a node's state. The node's event loops collect it, and the monitoring thread formats it.
struct NodeReport: Sendable {
    let status: StatusDocument
    /// The queue lengths of each shard, in the order of `status.shards`.
    let queueLengths: [ShardQueueLengths]
    let gateway: GatewayStatistics
}
