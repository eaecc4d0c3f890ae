import Gateway
import Glibc
import Loops
import Paxos
import Replica
import Sharding
import Storage
import Transport

/// Composes a node's status from what its parts on all event loops report. Confined to one of them.
final class StatusSource: NodeDescriber {
    private struct ShardState {
        let id: ShardID
        /// Nil without a replica.
        let report: ShardReport?
        let remoteLeader: NodeID?
        let load: ShardLoad
    }

    private struct LoopState {
        let shards: [ShardState]
        let peers: [PeerStatus]
        let transport: TransportCounters?

        init(_ own: NodeShards) {
            shards = own.owners.indices.filter(own.owns).map {
                ShardState(
                    id: own.groups.all[$0].id, report: own.server($0)?.report, remoteLeader: own.remote($0)?.leader, load: own.load($0))
            }
            peers = own.transport?.status() ?? []
            transport = own.transport?.counters
        }
    }

    var map = StatusDocument.Map()
    private let node: NodeDescription
    private let shards: NodeShards
    private let disk: DiskUsage
    private let startedAt = WallClock.microseconds()

    init(node: NodeDescription, shards: NodeShards, disk: DiskUsage) {
        self.disk = disk
        self.node = node
        self.shards = shards
    }

    private var cluster: ClusterDescription { shards.groups.cluster }

    func statusJSON(completion: @escaping (String) -> Void) {
        disk.refresh()
        gather { document, _ in completion(JSONText.of(document)) }
    }

    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {
        gather { document, _ in completion(Self.sections(document)) }
    }

    private static func sections(_ document: StatusDocument) -> [(section: String, fields: [(String, String)])] {
        // Every node takes writes.
        var replication = [("role", "master"), ("connected_slaves", "0")]
        replication += [("cluster", document.cluster), ("node", document.node), ("datacenter", document.datacenter)]
        for shard in document.shards {
            let fields = [
                "keys=\(shard.keys)", "role=\(shard.role)", "leader=\(shard.leader ?? "")",
                "ballot=\(shard.promised.round).\(shard.promised.node)", "chosen=\(shard.chosenUpTo)", "applied=\(shard.appliedUpTo)",
                "compacted=\(shard.compactedUpTo ?? 0)", "room=\(shard.hasRoom == false ? "no" : "yes")",
                "level=\(shard.featureLevel ?? 1)",
            ]
            replication.append((shard.name, fields.joined(separator: ",")))
        }
        for peer in document.peers { replication.append(("peer_\(peer.node)", peer.path)) }
        return ProcessUsage.sections + [("Replication", replication)]
    }

    /// What `/metrics` and the page need besides the status.
    func report(of gateway: Gateway, completion: @escaping (NodeReport) -> Void) {
        gather { document, loads in gateway.report { completion(NodeReport(status: document, loads: loads, gateway: $0)) } }
    }

    private func gather(completion: @escaping (StatusDocument, [ShardLoad]) -> Void) {
        shards.gather {
            LoopState($0)
        } completion: { [self] loops in
            let first = loops[LoopPlacement.first]
            guard let counters = first.transport else { return invariant(false, "the first loop has the transport") }
            let states = Dictionary(uniqueKeysWithValues: loops.flatMap(\.shards).map { ($0.id, $0) })
            completion(document(states, first.peers, counters), cluster.shards.map { states[$0.id]?.load ?? ShardLoad.none })
        }
    }

    private func document(_ states: [ShardID: ShardState], _ peers: [PeerStatus], _ counters: TransportCounters) -> StatusDocument {
        let sizes = disk.sizes.replicas
        // Another loop may not know a new shard yet.
        func view(of shard: ShardDescription) -> StatusDocument.Shard {
            var view = states[shard.id]?.report.map { status(shard, $0) } ?? status(shard, leader: states[shard.id]?.remoteLeader)
            view.nodes = cluster.nodes(of: shard).map(name)
            view.fileBytes = sizes[shard.name]?.total
            return view
        }
        var map = map
        map.replica = view(of: cluster.map)
        return StatusDocument(
            version: Version.text, supportedFeatureLevel: FeatureLevel.newest.rawValue, cluster: cluster.name, node: node.name,
            datacenter: (cluster.node(node.id) ?? node).datacenter, processID: getpid(),
            uptimeSeconds: Int64((WallClock.microseconds() &- startedAt) / 1_000_000), clients: shards.gateway?.connectedClients ?? 0,
            nodes: cluster.nodes.map {
                .init(name: $0.name, datacenter: $0.datacenter, peer: $0.peer.description, client: $0.client.description)
            },
            shards: cluster.shards.map(view), peers: peers.map(status),
            transport: StatusDocument.Transport(counters), map: map)
    }

    private func status(_ shard: ShardDescription, _ report: ShardReport) -> StatusDocument.Shard {
        StatusDocument.Shard(
            name: shard.name, keys: shard.keys.text, role: report.role.rawValue, leader: report.leader.map(name),
            preferredLeader: shard.preferredLeader.map(name),
            promised: .init(round: report.promised.round, node: name(report.promised.node)), chosenUpTo: report.chosenUpTo.rawValue,
            appliedUpTo: report.appliedUpTo.rawValue, lastSlot: report.lastSlot.rawValue,
            tableHash: report.tableHash.map { .init(slot: $0.slot.rawValue, hash: hexadecimal($0.value)) },
            dispute: report.dispute.map { dispute in
                .init(slot: dispute.slot.rawValue, tables: dispute.tables.map { .init(node: name($0.node), hash: hexadecimal($0.hash)) })
            },
            incarnation: report.incarnation.description, boot: report.boot.count, configuration: report.configurationNumber,
            voters: report.members.filter(\.isVoter).map { name($0.node) }, waitingFor: report.awaited.map(name),
            holdsLease: report.holdsLease, isHandingOver: report.isHandingOver, isQuiescent: report.isQuiescent,
            stalenessMilliseconds: report.staleness?.milliseconds,
            members: report.members.map {
                .init(node: name($0.node), incarnation: $0.incarnation.description, isVoter: $0.isVoter)
            }, isConfigurationPending: report.isConfigurationPending, compactedUpTo: report.compactedUpTo.rawValue, hasRoom: report.hasRoom,
            fetching: report.fetching.map { progress in
                .init(
                    source: progress.source.map(name), slot: progress.slot.rawValue, storedBytes: progress.storedBytes,
                    byteCount: progress.byteCount)
            },
            snapshot: report.newestSnapshot.map {
                .init(slot: $0.slot.rawValue, byteCount: $0.byteCount, hash: hexadecimal($0.hash))
            },
            followers: report.peers.map { peer in
                let acknowledged = min(peer.acknowledged, report.chosenUpTo)
                return .init(
                    node: name(peer.node), acknowledgedUpTo: peer.acknowledged.rawValue, appliedUpTo: peer.appliedUpTo.rawValue,
                    lag: report.chosenUpTo.rawValue - acknowledged.rawValue)
            }, featureLevel: report.level.rawValue, alpha: report.alpha, isDispensable: report.isDispensable,
            olderCopy: report.olderCopy.map { NoticeText.olderCopy(rememberedBy: $0, cluster) },
            keyMoves: report.keyMoves.isEmpty ? nil : report.keyMoves.map(keyMove), isWitness: report.incarnation.isWitness ? true : nil)
    }

    private func keyMove(_ progress: KeyMoveProgress) -> StatusDocument.KeyMove {
        let shard = cluster.shards.first { $0.id == progress.receiver }
        return StatusDocument.KeyMove(shard: shard?.name ?? "", stage: "\(progress.stage)", copiedCount: progress.copiedCount)
    }

    /// Of a shard without a replica here.
    private func status(_ shard: ShardDescription, leader: NodeID?) -> StatusDocument.Shard {
        StatusDocument.Shard(
            name: shard.name, keys: shard.keys.text, role: StatusDocument.Shard.withoutReplica, leader: leader.map(name),
            preferredLeader: shard.preferredLeader.map(name), promised: .init(round: 0, node: "-"), chosenUpTo: 0, appliedUpTo: 0,
            lastSlot: 0,
            incarnation: "", boot: 0, configuration: 0, voters: [], waitingFor: [], holdsLease: false, isHandingOver: false, followers: [])
    }

    private func status(_ peer: PeerStatus) -> StatusDocument.Peer {
        StatusDocument.Peer(
            node: name(peer.node), path: peer.path.rawValue, isConnected: peer.isConnected,
            sentByDatagram: peer.messagesSentByDatagram, receivedByDatagram: peer.messagesReceivedByDatagram,
            sentByStream: peer.messagesSentByStream, receivedByStream: peer.messagesReceivedByStream, queuedBytes: peer.queueByteCount,
            protocolVersion: peer.version, hearsByUDP: peer.usesDatagrams ? peer.ways.contains(.datagramsIn) : nil,
            reachesByUDP: peer.usesDatagrams ? peer.ways.contains(.datagramsOut) : nil, hearsByTCP: peer.ways.contains(.streamIn),
            reachesByTCP: peer.ways.contains(.streamOut))
    }

    private func name(_ id: NodeID) -> String { id.rawValue == 0 ? "-" : cluster.node(id)?.name ?? "\(id)" }
}

extension StatusDocument.Transport {
    init(_ counters: TransportCounters) {
        self.init(
            datagramsSent: counters.datagramsSent, datagramsReceived: counters.datagramsReceived,
            datagramBytesSent: counters.datagramBytesSent, datagramBytesReceived: counters.datagramBytesReceived,
            streamFramesSent: counters.framesSent, streamFramesReceived: counters.framesReceived,
            streamBytesSent: counters.streamBytesSent, streamBytesReceived: counters.streamBytesReceived,
            dropped: Dictionary(uniqueKeysWithValues: counters.dropped.map { ($0.key.rawValue, $0.value) }),
            queueDropped: counters.queueDropped, oversizeDropped: counters.oversizeDropped, reconnects: counters.reconnects,
            sendErrors: counters.sendErrors)
    }
}
