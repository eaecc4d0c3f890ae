import DecreeGateway
import DecreeMeasurements
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import DecreeStatus
import DecreeStorage
import DecreeTransport

/// The text of `/metrics`. It uses the same sources as `decree status` and `INFO`.
struct NodeMetrics {
    private let report: NodeReport
    private let disk: DiskUsage.Sizes
    private let commitDurations: [String: DurationHistogram]
    private let settings: ClusterSettings
    private var metrics = MetricsText()

    /// Renders all metrics in Prometheus's text format. `disk` and `commitDurations` are keyed by shard name.
    static func text(
        _ report: NodeReport, disk: DiskUsage.Sizes, commitDurations: [String: DurationHistogram], settings: ClusterSettings,
        process: ProcessUsage?
    ) -> String {
        var metrics = NodeMetrics(report: report, disk: disk, commitDurations: commitDurations, settings: settings)
        metrics.writeNodeMetrics()
        metrics.writeCommandMetrics()
        metrics.writeClientMetrics()
        metrics.writeReplicaMetrics()
        metrics.writeFileMetrics()
        metrics.writePeerMetrics()
        metrics.writeTransportMetrics()
        if let process { metrics.write(process) }
        return metrics.metrics.text
    }

    private var status: StatusDocument { report.status }

    private mutating func writeNodeMetrics() {
        metrics.gauge(
            "decree_node_info", "Always 1; the labels describe the node.",
            [
                .init(
                    1, ("cluster", status.cluster), ("node", status.node), ("datacenter", PrintableText.line(status.datacenter)),
                    ("version", status.version))
            ])
        metrics.counter(
            "decree_table_failures_total", "Times that a damaged table or ledger was made again while the node ran.",
            Double(status.tableFailures ?? 0))
        metrics.gauge(
            "decree_start_phase_seconds", "How long each phase of the node's start has taken.",
            (status.start?.phases ?? []).map { .init($0.seconds, ("phase", $0.name)) })
        if let age = status.backupAgeSeconds {
            metrics.gauge(
                "decree_backup_age_seconds", "How old the writes may be that the newest backup lacks; missing before the first one.",
                Double(age))
        }
        guard let certificate = status.certificate else { return }
        metrics.gauge(
            "decree_certificate_expiry_seconds", "How long the certificates of the node and of its authority stay valid.",
            [("node", certificate.expiresInSeconds), ("authority", certificate.authorityExpiresInSeconds)].compactMap { name, seconds in
                seconds.map { .init(Double($0), ("certificate", name)) }
            })
    }

    private mutating func writeCommandMetrics() {
        let times = report.gateway.latencyMetrics
        let shards = [(String?.none, Int?.none)] + status.shards.enumerated().map { ($1.name, $0) }
        let all = (status.shards.count > CommandLatencyMetrics.shardsWithOwnHistogramsMax ? Array(shards.prefix(1)) : shards).flatMap {
            name, ordinal in
            // A histogram must exist before its first command, or Prometheus misses the increase. Few clients run scripts, so only reads
            // and writes get empty histograms.
            CommandLatencyClass.allCases.filter { [.read, .write].contains($0) || times.histogram($0, shard: ordinal).count > 0 }.map {
                kind in
                MetricsText.Sample(times.histogram(kind, shard: ordinal), ("kind", "\(kind)"), ("shard", name ?? ""))
            }
        }
        metrics.histogram(
            "decree_command_duration_seconds",
            "How long commands of this node's clients took, by kind and shard; the shard is empty for commands on several shards or none.",
            all)
        metrics.counter(
            "decree_commands_failed_total", "Commands without an outcome, by the reason that the client was told.",
            FailureReason.allCases.map { .init(Double(times.failureCountsByReason[$0.rawValue]), ("reason", "\($0)")) })
        let transactions = report.gateway.transactionCounts
        metrics.counter(
            "decree_cross_shard_transactions_total", "Cross-shard transactions coordinated by this node, by result.",
            [("committed", transactions.committed), ("read", transactions.succeededReadOnly), ("failed", transactions.failed)].map {
                .init(Double($1), ("result", $0))
            })
        metrics.counter(
            "decree_cross_shard_conflicts_total", "Their attempts that another command has caused to fail.", Double(transactions.conflicts))
        metrics.counter(
            "decree_cross_shard_waits_total", "Their attempts that have waited for locks first.",
            Double(transactions.pessimisticAttempts))
        metrics.counter(
            "decree_requests_total", "Client requests that were parsed, including refused ones.",
            Double(report.gateway.counters.commandsProcessed))
    }

    private mutating func writeClientMetrics() {
        let gateway = report.gateway
        let counters = report.gateway.counters
        metrics.gauge("decree_clients", "Connected clients.", Double(gateway.clientCount))
        metrics.gauge("decree_clients_max", "How many clients may be connected.", Double(gateway.clientsMax))
        metrics.counter(
            "decree_client_connections_total", "Client connections, including refused ones.", Double(counters.connectionsReceived))
        metrics.counter(
            "decree_client_connections_closed_total", "Connections that the node refused or closed, by reason.",
            [
                .init(Double(counters.connectionsOverClientLimit), ("reason", "too_many")),
                .init(Double(counters.disconnectsForIdleness), ("reason", "idle")),
                .init(Double(counters.disconnectsForUnreadReplies), ("reason", "replies_not_taken")),
                .init(Double(counters.disconnectsForUnreadMessages), ("reason", "messages_not_taken")),
                .init(Double(counters.disconnectsForLostMessages), ("reason", "messages_lost")),
                .init(Double(counters.protocolErrors), ("reason", "protocol_error")),
                .init(Double(counters.refusedPlaintextConnections), ("reason", "not_encrypted")),
            ])
        metrics.counter(
            "decree_access_denied_total", "Logins and requests that were refused, by reason.",
            [
                .init(Double(counters.failedAuthentications), ("reason", "login")),
                .init(Double(counters.aclCommandDenials), ("reason", "command")),
                .init(Double(counters.aclKeyDenials), ("reason", "key")),
                .init(Double(counters.aclChannelDenials), ("reason", "channel")),
            ])
        metrics.counter("decree_client_received_bytes_total", "Bytes from clients.", Double(counters.inputBytes))
        metrics.counter("decree_client_sent_bytes_total", "Bytes to clients.", Double(counters.outputBytes))
        metrics.gauge(
            "decree_client_held_bytes", "Bytes buffered in memory for all clients; small amounts are not counted.",
            [
                .init(Double(gateway.partlyReceivedRequestBytes), ("what", "unfinished_requests")),
                .init(Double(gateway.queuedRequestBytes), ("what", "waiting_requests")),
                .init(Double(gateway.unsentReplyBytes), ("what", "waiting_replies")),
            ])
    }

    private mutating func writeReplicaMetrics() {
        /// One sample for each local replica for which `value` is not nil.
        func samplePerShard(_ value: (StatusDocument.Shard) -> Double?) -> [MetricsText.Sample<Double>] {
            status.shards.compactMap { shard in shard.hasReplica ? value(shard).map { .init($0, ("shard", shard.name)) } : nil }
        }
        // A closed replica has no other samples. Without these zeros, no alert would fire for it.
        let closed: [MetricsText.Sample<Double>] = status.shards.filter { $0.stoppedByDamage != nil || $0.isCheckingTable == true }
            .map { .init(0, ("shard", $0.name)) }
        metrics.gauge(
            "decree_shard_info", "Always 1; the label genesis distinguishes this shard from shards of the same name in other clusters.",
            status.shards.compactMap { shard in shard.genesis.map { .init(1, ("shard", shard.name), ("genesis", $0)) } })
        metrics.gauge("decree_shard_leader", "1 where this node leads the shard.", samplePerShard { $0.role == "leader" ? 1 : 0 } + closed)
        metrics.gauge(
            "decree_shard_leader_known", "1 where this node knows a leader of the shard.", samplePerShard { $0.leader == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_votes", "1 where this replica is a working member of its group.",
            samplePerShard { ["leader", "follower"].contains($0.role) ? 1 : 0 } + closed)
        metrics.gauge(
            "decree_shard_read_lease", "1 while this follower answers linearizable reads itself.",
            samplePerShard { $0.holdsReadLease == true ? 1 : 0 })
        metrics.counter(
            "decree_shard_forwarded_reads_total", "Reads of this node's clients that went to a leader on another node.",
            samplePerShard { Double($0.forwardedReadCount ?? 0) })
        metrics.gauge(
            "decree_shard_ballot_round", "The round of the promised ballot; it rises with each election.",
            samplePerShard { Double($0.promised.round) })
        metrics.gauge(
            "decree_shard_leader_unsettled", "1 while the leader keeps changing.", samplePerShard { $0.recentElections == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_timeout_factor", "How many times longer than usual the replica waits for its peers.",
            samplePerShard { Double($0.timeoutFactor ?? 1) })
        metrics.gauge(
            "decree_shard_writes_slowed", "1 while the leader slows writes down, so that this follower catches up.",
            status.shards.flatMap { shard in
                shard.followers.map { .init(shard.slowsWritesFor == $0.node ? 1 : 0, ("shard", shard.name), ("follower", $0.node)) }
            })
        metrics.gauge(
            "decree_shard_chosen_slot", "The slot up to which this replica knows the log to be chosen.",
            samplePerShard { Double($0.chosenUpTo) })
        metrics.gauge(
            "decree_shard_applied_slot", "Up to here this replica has applied the log.", samplePerShard { Double($0.appliedUpTo) })
        metrics.gauge(
            "decree_shard_log_slots", "Slots that the log on disk holds.",
            samplePerShard { Double($0.lastSlot) - Double(min($0.lastSlot, $0.compactedUpTo ?? 0)) })
        metrics.gauge(
            "decree_shard_staleness_seconds", "How old the replica's table may be; missing where nothing bounds it.",
            samplePerShard { $0.stalenessMilliseconds.map { Double($0) / 1000 } })
        metrics.gauge("decree_shard_keys", "The keys in this replica's table.", samplePerShard { $0.keyCount.map { Double($0) } })
        metrics.gauge(
            "decree_shard_keys_unserved", "1 at the leader while no shard serves keys that this one should get by a split or a merge.",
            samplePerShard { $0.awaitsKeysFrom == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_long_reader", "1 while a query makes a write-ahead log grow.", samplePerShard { $0.longReader == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_stalled", "1 while another program keeps the replica from writing.", samplePerShard { $0.stall == nil ? 0 : 1 })
        metrics.gauge("decree_shard_disk_slow", "1 while the ledger's syncs are slow, or hang.", samplePerShard { $0.hasSlowDisk ? 1 : 0 })
        metrics.gauge(
            "decree_shard_table_stuck", "1 while the table makes no progress with its work.", samplePerShard { $0.isTableStuck ? 1 : 0 })
        metrics.gauge("decree_shard_disk_hung", "1 while a sync of the ledger is overdue.", samplePerShard { $0.isDiskHung ? 1 : 0 })
        metrics.gauge(
            "decree_shard_has_room", "0 where the disk has less room than its reserve.", samplePerShard { $0.hasRoom == false ? 0 : 1 })
        metrics.gauge(
            "decree_shard_fetches_snapshot", "1 while the replica needs a snapshot from another node.",
            samplePerShard { $0.fetching == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_tables_differ", "1 while replicas differ and nobody can tell which is right.",
            samplePerShard { $0.dispute == nil ? 0 : 1 })
        metrics.gauge(
            "decree_shard_undecided_transactions", "Transactions across shards that have locked keys here for more than a second.",
            samplePerShard { Double($0.undecidedCount ?? 0) })
        metrics.gauge(
            "decree_shard_clock_lead_seconds", "How far the time by which keys expire is ahead of this node's clock.",
            samplePerShard { $0.clockLeadMilliseconds.map { Double($0) / 1000 } })
        metrics.gauge(
            "decree_shard_follower_lag_slots", "Chosen slots that a follower has not acknowledged, as the leader knows it.",
            status.shards.flatMap { shard in shard.followers.map { .init(Double($0.lag), ("shard", shard.name), ("follower", $0.node)) } })
        metrics.gauge(
            "decree_shard_follower_lag_seconds", "How long a follower has lacked a slot that the leader has applied.",
            status.shards.flatMap { shard in
                shard.followers.compactMap { follower in
                    follower.lagMilliseconds.map {
                        MetricsText.Sample(Double($0) / 1000, ("shard", shard.name), ("follower", follower.node))
                    }
                }
            })
        metrics.gauge(
            "decree_shard_queue_length", "Items in the queues of this node's replica and of its client.",
            zip(status.shards, report.queueLengths).flatMap { shard, load in
                load.lengthsByName.map { .init(Double($1), ("shard", shard.name), ("queue", $0)) }
            })
        metrics.gauge(
            "decree_shard_log_memory_bytes", "Entries of the log in memory.",
            zip(status.shards, report.queueLengths).map { .init(Double($1.paxosQueueLengths.logBytes), ("shard", $0.name)) })
    }

    private mutating func writeFileMetrics() {
        metrics.histogram(
            "decree_ledger_commit_duration_seconds", "How long the commits of a ledger took, each with one sync.",
            status.shards.map { .init(commitDurations[$0.name] ?? DurationHistogram(), ("shard", $0.name)) })
        metrics.gauge(
            "decree_shard_file_bytes", "Size of the replica's files.",
            status.shards.compactMap { shard in disk.replicas[shard.name].map { (shard, $0) } }.flatMap { shard, sizes in
                sizes.sizesByFile.map { .init(Double($1), ("shard", shard.name), ("file", $0)) }
            })
        if let free = disk.freeBytes { metrics.gauge("decree_disk_free_bytes", "Free room on the node's disk.", Double(free)) }
        metrics.gauge(
            "decree_disk_reserve_bytes", "With less free space than this, writes are refused.", Double(settings.diskReserveBytes))
    }

    private mutating func writePeerMetrics() {
        func samplePerProtocol(_ datagrams: (StatusDocument.Peer) -> UInt64, _ streams: (StatusDocument.Peer) -> UInt64) -> [MetricsText
            .Sample<Double>]
        {
            status.peers.flatMap { peer in
                [
                    .init(Double(datagrams(peer)), ("peer", peer.node), ("by", "udp")),
                    .init(Double(streams(peer)), ("peer", peer.node), ("by", "tcp")),
                ]
            }
        }
        metrics.gauge(
            "decree_peer_up", "0 where the other node does not answer this one.",
            status.peers.map { .init($0.path == "down" ? 0 : 1, ("peer", $0.node)) })
        metrics.counter("decree_peer_sent_messages_total", "Messages to another node.", samplePerProtocol(\.sentByDatagram, \.sentByStream))
        metrics.counter(
            "decree_peer_received_messages_total", "Messages from another node.",
            samplePerProtocol(\.receivedByDatagram, \.receivedByStream))
        metrics.gauge(
            "decree_peer_queue_bytes", "Bytes queued for another node.",
            status.peers.map { .init(Double($0.queuedBytes), ("peer", $0.node)) })
    }

    private mutating func writeTransportMetrics() {
        let transport = status.transport
        metrics.counter(
            "decree_transport_sent_bytes_total", "Bytes to other nodes.",
            [.init(Double(transport.datagramBytesSent), ("by", "udp")), .init(Double(transport.streamBytesSent), ("by", "tcp"))])
        metrics.counter(
            "decree_transport_received_bytes_total", "Bytes from other nodes.",
            [.init(Double(transport.datagramBytesReceived), ("by", "udp")), .init(Double(transport.streamBytesReceived), ("by", "tcp"))])
        metrics.counter(
            "decree_transport_refused_total", "Datagrams, frames and connections that arrived and were refused, by reason.",
            DropReason.allCases.map { .init(Double(transport.dropped[$0.rawValue] ?? 0), ("reason", $0.rawValue)) })
        metrics.counter(
            "decree_transport_dropped_total", "Messages that were not sent, by reason.",
            [
                .init(Double(transport.queueDropped), ("reason", "queue_full")),
                .init(Double(transport.oversizeDropped), ("reason", "too_long")),
                .init(Double(transport.sendErrors), ("reason", "send_failed")),
            ])
        metrics.counter(
            "decree_transport_reconnects_total", "Connections to other nodes that were made again.", Double(transport.reconnects))
    }

    private mutating func write(_ process: ProcessUsage) {
        metrics.counter("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.", process.cpuSeconds)
        metrics.gauge("process_resident_memory_bytes", "Resident memory size in bytes.", process.residentBytes)
        metrics.gauge("process_virtual_memory_bytes", "Virtual memory size in bytes.", process.virtualBytes)
        metrics.gauge("process_open_fds", "Number of open file descriptors.", Double(process.openFiles))
        metrics.gauge("process_max_fds", "Maximum number of open file descriptors.", process.openFilesMax)
        metrics.gauge("process_start_time_seconds", "Start time of the process since unix epoch in seconds.", process.startTimeSeconds)
    }
}

extension ReplicaSizes {
    fileprivate var sizesByFile: [(String, UInt64)] {
        [
            ("ledger", ledgerBytes), ("ledger_wal", ledgerWALBytes), ("table", tableBytes), ("table_wal", tableWALBytes),
            ("snapshots", snapshotBytes),
        ]
    }
}

extension ShardQueueLengths {
    /// Queue lengths by name, in elements and not bytes.
    fileprivate var lengthsByName: [(String, Int)] {
        [
            ("proposals", queuedProposals), ("reads", readsWaitingAtReplica), ("ledger_reads", ledgerReadsForPeers),
            ("client_writes", unansweredClientWrites),
            ("client_queries", unansweredClientReads), ("local_reads", pendingLocalReads), ("snapshot_pieces", snapshotRequests),
            ("unapplied_slots", paxosQueueLengths.unappliedSlotCount),
            ("open_slots", paxosQueueLengths.open),
        ]
    }
}
