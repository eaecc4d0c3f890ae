package import DecreeEncryption
package import DecreePaxos
package import DecreeReplica
import DecreeRows
import DecreeShardState
package import DecreeSharding
package import DecreeTransport
import Foundation

/// Turns the reports of a node's parts into its status, with the names of its cluster file.
package struct StatusComposer {
    /// What a node knows of one group.
    package struct GroupInfo {
        /// Nil if the node has no replica of the group.
        let report: ShardReport?
        let remoteLeader: NodeID?
        let fileBytes: UInt64?

        package init(report: ShardReport?, remoteLeader: NodeID? = nil, fileBytes: UInt64? = nil) {
            self.report = report
            self.remoteLeader = remoteLeader
            self.fileBytes = fileBytes
        }
    }

    private let cluster: ClusterDescription

    package init(_ cluster: ClusterDescription) { self.cluster = cluster }

    /// Builds the node's status. The caller adds the process's ID, uptime and clients.
    package func document(
        of node: NodeDescription, map: StatusDocument.Map? = nil, peers: [PeerStatus] = [], _ counters: TransportCounters = .init(),
        group: (ShardDescription) -> GroupInfo
    ) -> StatusDocument {
        func view(of shard: ShardDescription) -> StatusDocument.Shard {
            let group = group(shard)
            var view = group.report.map { status(shard, $0) } ?? status(shard, leader: group.remoteLeader)
            view.nodes = cluster.nodes(of: shard).map(name)
            // The default depends on the group's feature level, which a new replica does not know yet.
            let own = group.report.flatMap { $0.featureLevel >= .floor ? $0.readMode : nil }
            view.reads = (own ?? cluster.reads(of: shard) ?? .byDefault()).rawValue
            view.fileBytes = group.fileBytes
            view.clockLeadMilliseconds = group.report?.millisecondsAheadOfWallClock
            return view
        }
        var map = map ?? StatusDocument.Map()
        map.replica = view(of: cluster.map)
        return StatusDocument(
            version: Version.text, supportedFeatureLevel: FeatureLevel.newest.rawValue, cluster: cluster.name, node: node.name,
            datacenter: (cluster.node(node.id) ?? node).datacenter, processID: 0, uptimeSeconds: 0, clients: 0,
            nodes: cluster.nodes.map {
                .init(name: $0.name, datacenter: $0.datacenter, peer: $0.peer.description, client: $0.client.description)
            },
            shards: cluster.shards.map(view), peers: peers.map(status), transport: StatusDocument.Transport(counters), map: map,
            replacesAutomatically: cluster.settings.replacement == .automatic ? true : nil)
    }

    private func status(_ shard: ShardDescription, _ report: ShardReport) -> StatusDocument.Shard {
        StatusDocument.Shard(
            name: shard.name, keys: shard.keys.text, role: report.role.rawValue, leader: report.leader.map(name),
            preferredLeader: shard.preferredLeader.map(name),
            promised: .init(round: report.promisedBallot.round, node: name(report.promisedBallot.node)),
            chosenUpTo: report.chosenUpTo.rawValue,
            appliedUpTo: report.appliedUpTo.rawValue, lastSlot: report.lastSlotInLog.rawValue,
            tableHash: report.tableHash.map { .init(slot: $0.slot.rawValue, hash: hexadecimal($0.value)) },
            dispute: report.tableHashDispute.map { dispute in
                .init(
                    slot: dispute.slot.rawValue,
                    tables: dispute.reportedHashes.map { .init(node: name($0.node), hash: hexadecimal($0.hash)) })
            },
            incarnation: report.incarnation.description, boot: report.bootID.count, configuration: report.configurationNumber,
            voters: report.members.filter(\.isVoter).map { name($0.node) }, waitingFor: report.membersAwaitedForBootstrap.map(name),
            holdsLease: report.holdsLeaderLease, isHandingOver: report.isHandingOverLeadership, isQuiescent: report.isQuiescent,
            stalenessMilliseconds: report.tableStaleness?.milliseconds,
            members: report.members.map {
                .init(node: name($0.node), incarnation: $0.incarnation.description, isVoter: $0.isVoter)
            }, isConfigurationPending: report.isMemberChangePending, compactedUpTo: report.logCompactedUpTo.rawValue,
            hasRoom: report.hasFreeDiskSpace,
            fetching: report.snapshotFetchProgress.map { progress in
                .init(
                    source: progress.sourceNode.map(name), slot: progress.snapshotSlot.rawValue, storedBytes: progress.storedBytes,
                    byteCount: progress.totalBytes)
            },
            snapshot: report.newestSnapshot.map {
                .init(slot: $0.slot.rawValue, byteCount: $0.byteCount, hash: hexadecimal($0.fileHash))
            },
            snapshotLacks: report.snapshotDiskShortage.map { StatusDocument.Shortage(bytes: $0.missingBytes, inodes: $0.missingInodes) },
            followers: report.peers.map { peer in
                let acknowledged = min(peer.acknowledged, report.chosenUpTo)
                return .init(
                    node: name(peer.node), acknowledgedUpTo: peer.acknowledged.rawValue, appliedUpTo: peer.appliedUpTo.rawValue,
                    lag: report.chosenUpTo.rawValue - acknowledged.rawValue,
                    lagMilliseconds: report.followerLagTimes[peer.node].map { Int($0.milliseconds) })
            }, featureLevel: report.featureLevel.rawValue, alpha: report.slotWindowSize, isDispensable: report.isRemovedFromGroup,
            olderCopy: report.peerThatDetectedRollback.map { NoticeText.olderCopy(rememberedBy: $0, cluster) },
            keyMoves: report.keyMoves.isEmpty ? nil : report.keyMoves.map(keyMove), isWitness: report.incarnation.isWitness ? true : nil,
            undecidedCount: report.overdueTransactions.isEmpty ? nil : report.overdueTransactions.count,
            undecided: report.overdueTransactions.isEmpty
                ? nil : report.overdueTransactions.prefix(Self.listedTransactionsMax).map(transaction),
            genesis: report.genesisChecksum == 0 ? nil : hexadecimal(report.genesisChecksum),
            isConfigurationStored: report.isMemberChangeDurable,
            slowSyncMilliseconds: report.syncDurationIfDiskIsSlow.map { Int($0.milliseconds) },
            unsyncedMilliseconds: report.ledgerStallDuration.map { Int($0.milliseconds) },
            tableStallMilliseconds: report.tableStallDuration.map { Int($0.milliseconds) }, holdsReadLease: report.holdsReadLease,
            readLeaseHolders: report.readLeaseHolders.isEmpty ? nil : report.readLeaseHolders.map(name),
            forwardedReadCount: report.forwardedReadCount,
            bootstrapObstacle: report.bootstrapBlocker.map { NoticeText.of($0, name: name) },
            recentElections: report.electionCountIfUnstable,
            timeoutFactor: report.timeoutBackoffFactor > 1 ? Int(report.timeoutBackoffFactor) : nil,
            handoverDelaySeconds: report.timeUntilLeaderHandover.map { Int(($0.milliseconds / 1000).rounded(.up)) },
            slowsWritesFor: report.followerCausingWriteThrottle.map(name),
            rangeWaitMilliseconds: report.timeWaitingToLearnKeyRange.map { Int($0.milliseconds) })
    }

    private static let listedTransactionsMax: Int = 16

    private func transaction(_ overdue: OverdueTransaction) -> StatusDocument.Transaction {
        StatusDocument.Transaction(
            id: overdue.transaction.id.description, participants: overdue.transaction.participants.map(\.shard),
            waitingFor: overdue.unansweredShardNames,
            keys: overdue.transaction.locks.locks.prefix(4).map { $0.key.map { KeyText.quoted(Database.name(of: $0)) } ?? "all keys" },
            ageSeconds: Int(overdue.age.milliseconds / 1000))
    }

    private func keyMove(_ progress: KeyMoveProgress) -> StatusDocument.KeyMove {
        let shard = cluster.shards.first { $0.id == progress.receiver }
        return StatusDocument.KeyMove(
            shard: shard?.name ?? "", stage: "\(progress.stage)", copiedCount: progress.copiedKeyCount,
            isMerge: progress.isMerge ? true : nil,
            hasParts: progress.hasOpenTransactions ? true : nil)
    }

    /// The status of a shard that has no replica here.
    private func status(_ shard: ShardDescription, leader: NodeID?) -> StatusDocument.Shard {
        StatusDocument.Shard(
            name: shard.name, keys: shard.keys.text, role: StatusDocument.Shard.noReplicaRole, leader: leader.map(name),
            preferredLeader: shard.preferredLeader.map(name), promised: .init(round: 0, node: "-"), chosenUpTo: 0, appliedUpTo: 0,
            lastSlot: 0,
            incarnation: "", boot: 0, configuration: 0, voters: [], waitingFor: [], holdsLease: false, isHandingOver: false, followers: [])
    }

    private func status(_ peer: PeerStatus) -> StatusDocument.Peer {
        StatusDocument.Peer(
            node: name(peer.node), path: peer.path.rawValue, isConnected: peer.isConnected,
            sentByDatagram: peer.messagesSentByDatagram, receivedByDatagram: peer.messagesReceivedByDatagram,
            sentByStream: peer.messagesSentByStream, receivedByStream: peer.messagesReceivedByStream, queuedBytes: peer.queueByteCount,
            protocolVersion: peer.version, hearsByUDP: peer.usesDatagrams ? peer.workingDirections.contains(.datagramsIn) : nil,
            reachesByUDP: peer.usesDatagrams ? peer.workingDirections.contains(.datagramsOut) : nil,
            hearsByTCP: peer.workingDirections.contains(.streamIn),
            reachesByTCP: peer.workingDirections.contains(.streamOut))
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

extension StatusDocument.Certificate {
    package init(_ expiry: CertificateExpiry) {
        func seconds(until date: Date) -> Int64 { Int64(date.timeIntervalSinceNow.rounded(.down)) }
        self.init(expiresInSeconds: seconds(until: expiry.nodeCertificate), authorityExpiresInSeconds: expiry.authority.map(seconds))
    }
}
