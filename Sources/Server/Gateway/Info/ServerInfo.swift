import DecreeCommands
import DecreeLoops
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import DecreeSharding
import NIOCore
import Synchronization

/// Builds the reply to `INFO` in Redis's format. It combines the statistics of all event loops, the shards' key counts, and the sections
/// that the layer which executes commands (`gateway.service`) supplies.
final class ServerInfo {
    typealias Fields = [(String, String)]
    private typealias Sections = [(section: String, fields: Fields)]

    /// The statistics of one event loop, which are summed over all loops for the reply.
    private struct EventLoopStatistics {
        let counters: GatewayCounters
        let commandStatistics: PerCommandStatistics
        let blockedClients: [(keys: [[UInt8]], awaitsGroup: Bool)]
        let subscriberCount: Int
        let clientsWatchingKeysCount: Int
        let commandsPerSecond: Int
    }

    private let decreeVersion: String
    private let startedAt: NIODeadline
    /// How many of this object's requests for the shards' key counts are still unanswered.
    private var keyCountRequestsInFlight: Int = 0

    private static let keyCountRequestsInFlightMax: Int = 8
    private static let keyCountRequestTimeout: TimeAmount = .milliseconds(250)

    init(decreeVersion: String, startedAt: NIODeadline) {
        self.decreeVersion = decreeVersion
        self.startedAt = startedAt
    }

    /// Calls `completion` with the text of the requested sections, whose names must be in lower case. An empty set selects the default
    /// sections, which are all but the per-command statistics.
    func buildInfoText(of sections: Set<String>, _ gateway: Gateway, completion: @escaping (String) -> Void) {
        let showsKeys = sections.isEmpty || !sections.isDisjoint(with: ["keyspace", "default", "all", "everything"])
        guard showsKeys else { return gatherStatisticsAndFormat(sections, gateway, completion: completion) }
        countKeys(gateway) { [self] _ in gatherStatisticsAndFormat(sections, gateway, completion: completion) }
    }

    private func gatherStatisticsAndFormat(_ sections: Set<String>, _ gateway: Gateway, completion: @escaping (String) -> Void) {
        gateway.gather { gateway in
            EventLoopStatistics(
                counters: gateway.counters, commandStatistics: gateway.latencyRecorder.commandStatistics,
                blockedClients: gateway.handlersByClientID.values.compactMap { handler in
                    if let command = handler.waitingRequests.blockedCommand { return (command.keys, command.isConsumerGroupRead) }
                    // As in Redis, a client that `CLIENT PAUSE` holds up counts as blocked.
                    return handler.waitingRequests.actionWaitingToStart.map(gateway.shouldPause) == true ? ([], false) : nil
                },
                subscriberCount: gateway.handlersByClientID.values.count { $0.client?.isSubscriber ?? false },
                clientsWatchingKeysCount: gateway.handlersByClientID.values.count { $0.client?.watchedKeyVersions.isEmpty == false },
                commandsPerSecond: gateway.commandRate.commandsPerSecond(at: gateway.eventLoop.now))
        } completion: { [self] loops in
            gateway.service.info { [self] in completion(formatInfoText(of: sections, loops, gateway, serviceSections: $0)) }
        }
    }

    /// Asks the replicas in this node's datacenter how many keys they have. If they do not answer within `keyCountRequestTimeout`, `completion`
    /// gets the last known counts, because `INFO` has to work while shards are down.
    func countKeys(_ gateway: Gateway, completion: @escaping (KeyCounts) -> Void) {
        var waiting: ((KeyCounts) -> Void)? = completion
        var deadline: Scheduled<Void>?
        func finish() {
            deadline?.cancel()
            waiting.take()?(gateway.shared.keyCounts.withLock { $0 })
        }
        guard keyCountRequestsInFlight < Self.keyCountRequestsInFlightMax else { return finish() }
        keyCountRequestsInFlight += 1
        gateway.service.execute(.keyspaceStatistics) { [self] reply in
            keyCountRequestsInFlight -= 1
            if case .outcome(let outcome) = reply, let counts = KeyCounts(outcome) { gateway.shared.keyCounts.withLock { $0 = counts } }
            finish()
        }
        if waiting != nil { deadline = gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.keyCountRequestTimeout, finish) }
    }

    private func formatInfoText(
        of sections: Set<String>, _ loops: [EventLoopStatistics], _ gateway: Gateway, serviceSections ofService: Sections
    ) -> String {
        let isWhole = !sections.isDisjoint(with: ["all", "everything"])
        let isUsual = isWhole || sections.isEmpty || sections.contains("default")
        func isWanted(_ section: String, isUsual: Bool) -> Bool { isUsual || sections.contains(section.lowercased()) }
        let totals = loops.reduce(into: PerCommandStatistics()) { $0.add($1.commandStatistics) }
        let errors: Sections = [
            ("Stats", [("total_error_replies", String(totals.errorCount))]), ("Errorstats", totals.errorStatsInfoFields),
        ]
        var all = (standardRedisSections(loops, gateway) + errors + ofService).filter { isWanted($0.section, isUsual: isUsual) }
        if isWanted("Commandstats", isUsual: isWhole) { all.append(("Commandstats", totals.commandStatsInfoFields)) }
        if isWanted("Latencystats", isUsual: isWhole) { all.append(("Latencystats", totals.latencyStatsInfoFields)) }
        var text = ""
        var written = Set<String>()
        for (section, _) in all where written.insert(section).inserted {
            text += "\(text.isEmpty ? "" : "\r\n")# \(section)\r\n"
            for (name, value) in all.lazy.filter({ $0.section == section }).flatMap(\.fields) {
                text += PrintableText.line("\(name):\(value)") + "\r\n"
            }
        }
        return text
    }

    private func standardRedisSections(_ loops: [EventLoopStatistics], _ gateway: Gateway) -> Sections {
        let seconds = String(gateway.wallClockMicroseconds() / 1_000_000)
        return [
            ("Server", serverSectionFields(loops, gateway)),
            ("Clients", clientsSectionFields(loops, gateway)),
            ("Memory", [("number_of_cached_scripts", String(gateway.scripts.cache.count))] + ConstantInfoFields.memorySectionFields),
            // Report the current time as that of the last save, because every acknowledged write is already durable.
            ("Persistence", ConstantInfoFields.persistenceSectionFields + [("rdb_last_save_time", seconds)]),
            ("Cluster", [("cluster_enabled", gateway.settings.clusterMode == .emulated ? "1" : "0")]),
            ("Keyspace", keyspaceSectionFields(gateway.shared)),
            ("Stats", statsSectionFields(loops, gateway) + pubSubAndTrackingFields(gateway) + ConstantInfoFields.statsSectionFields),
        ]
    }

    private func serverSectionFields(_ loops: [EventLoopStatistics], _ gateway: Gateway) -> Fields {
        let uptime = (gateway.eventLoop.now - startedAt).nanoseconds / 1_000_000_000
        return [
            ("redis_version", Gateway.redisVersion), ("decree_version", decreeVersion),
            ("redis_mode", gateway.settings.clusterMode.redisName),
            ("tcp_port", String(gateway.clientPortAddress.port)), ("server_time_usec", String(gateway.wallClockMicroseconds())),
            ("uptime_in_seconds", String(uptime)), ("uptime_in_days", String(uptime / 86_400)), ("event_loops", String(loops.count)),
        ]
    }

    private func clientsSectionFields(_ loops: [EventLoopStatistics], _ gateway: Gateway) -> Fields {
        let memory = gateway.shared.clientMemoryTotals
        let blocked = loops.flatMap(\.blockedClients)
        let numbers: [(String, Int)] = [
            ("connected_clients", gateway.connectedClientCount), ("maxclients", gateway.options.clientsMax),
            ("blocked_clients", blocked.count),
            ("total_blocking_keys", Set(blocked.flatMap(\.keys)).count),
            ("total_blocking_keys_on_nokey", Set(blocked.filter(\.awaitsGroup).flatMap(\.keys)).count),
            ("tracking_clients", gateway.shared.clients.withLock { $0.tracking.modesByClient.count }),
            ("pubsub_clients", loops.reduce(0) { $0 + $1.subscriberCount }),
            ("watching_clients", loops.reduce(0) { $0 + $1.clientsWatchingKeysCount }),
            ("unfinished_request_bytes", memory.incompleteRequestBytes),
            ("waiting_request_bytes", memory.requestMemoryLimit.usedBytes),
            ("waiting_reply_bytes", memory.unsentReplyBytes),
        ]
        return numbers.map { ($0, String($1)) }
    }

    /// Returns the `Keyspace` section of `INFO`. The order within a line matters, because some monitoring agents parse it by position.
    /// Agents older than Redis 7.4 skip a line with a fourth value, so `keys_with_volatile_items` is added only once some hash field has
    /// had a TTL.
    private func keyspaceSectionFields(_ shared: SharedGatewayState) -> Fields {
        let counts = shared.keyCounts.withLock { $0 }
        if counts.entries.contains(where: { $0.hashesWithExpiringFields > 0 }) {
            shared.hasSeenHashFieldTTLs.store(true, ordering: .relaxed)
        }
        let showsHashes = shared.hasSeenHashFieldTTLs.load(ordering: .relaxed)
        return counts.entries.enumerated().filter { $1.keys > 0 }.map { number, entry in
            let ofKeys = "keys=\(entry.keys),expires=\(entry.expiringKeys),avg_ttl=\(entry.averageTTL)"
            return ("db\(number)", showsHashes ? "\(ofKeys),keys_with_volatile_items=\(entry.hashesWithExpiringFields)" : ofKeys)
        }
    }

    private func statsSectionFields(_ loops: [EventLoopStatistics], _ gateway: Gateway) -> Fields {
        let counters = loops.reduce(into: GatewayCounters()) { $0.add($1.counters) }
        let uptime = gateway.eventLoop.now - startedAt
        let traffic: TrafficRate = gateway.shared.trafficRate.withLock { rate in
            rate.update(counters, uptime: uptime)
            return rate
        }
        let totals: [(String, UInt64)] = [
            ("total_connections_received", counters.connectionsReceived), ("total_commands_processed", counters.commandsProcessed),
            ("keyspace_hits", counters.keyspaceHits), ("keyspace_misses", counters.keyspaceMisses),
            ("total_net_input_bytes", counters.inputBytes), ("total_net_output_bytes", counters.outputBytes),
            ("rejected_connections", counters.connectionsOverClientLimit), ("stalled_connections", counters.disconnectsForUnreadReplies),
            ("protocol_errors", counters.protocolErrors), ("refused_plain_connections", counters.refusedPlaintextConnections),
            ("acl_access_denied_auth", counters.failedAuthentications), ("acl_access_denied_cmd", counters.aclCommandDenials),
            ("acl_access_denied_key", counters.aclKeyDenials), ("acl_access_denied_channel", counters.aclChannelDenials),
            ("cut_subscribers", counters.disconnectsForUnreadMessages),
            ("client_output_buffer_limit_disconnections", counters.disconnectsForUnreadMessages + counters.disconnectsForUnreadReplies),
        ]
        let rates: Fields = [
            ("instantaneous_ops_per_sec", String(loops.reduce(0) { $0 + $1.commandsPerSecond })),
            ("instantaneous_input_kbps", traffic.inputKiBPerSecond.text(decimals: 2)),
            ("instantaneous_output_kbps", traffic.outputKiBPerSecond.text(decimals: 2)),
        ]
        return totals.map { ($0, String($1)) } + rates
    }

    /// Returns the `Stats` fields about Pub/Sub and client-side caching.
    private func pubSubAndTrackingFields(_ gateway: Gateway) -> Fields {
        let subscriptions: [(String, Int)] = [
            ("pubsub_channels", gateway.locallySubscribedTopicCount(of: .channel)),
            ("pubsub_patterns", gateway.locallySubscribedTopicCount(of: .pattern)),
            ("pubsubshard_channels", gateway.locallySubscribedTopicCount(of: .shardChannel)),
        ]
        let tracking: [(String, Int)] = gateway.shared.clients.withLock {
            [
                ("tracking_total_keys", $0.tracking.keyCount), ("tracking_total_items", $0.tracking.clientKeyPairCount),
                ("tracking_total_prefixes", $0.tracking.broadcastPrefixCount),
            ]
        }
        return (subscriptions + tracking).map { ($0, String($1)) }
    }
}
