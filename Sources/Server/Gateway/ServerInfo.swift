import Commands
import Loops
import NIOCore
import Replica
import Routing
import Rows
import ShardState
import Sharding
import Scripting
import Synchronization

/// Writes the reply to `INFO`.
final class ServerInfo {
    private typealias Sections = [(section: String, fields: [(String, String)])]

    /// What only one event loop knows.
    private struct LoopNumbers {
        let counters: GatewayCounters
        let totals: CommandTotals
        let blocked: [(keys: [[UInt8]], awaitsGroup: Bool)]
        let subscriberCount: Int
        let rate: Int
    }

    private let version: String
    private let startedAt: NIODeadline
    /// Counts that the replicas have not answered yet.
    private var countsUnderway: Int = 0

    private static let countsMax: Int = 8
    private static let countTimeMax: TimeAmount = .milliseconds(250)

    /// A script may run at any node, so it gets only what is the same at all.
    static let forScripts: String =
        "# Server\r\nredis_version:\(Gateway.redisVersion)\r\nredis_mode:standalone\r\n\r\n# Memory\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n"
        + "\r\n# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:0\r\n"

    init(version: String, startedAt: NIODeadline) {
        self.version = version
        self.startedAt = startedAt
    }

    /// `sections` in lower case. None means all but the totals of each command.
    func text(of sections: Set<String>, _ gateway: Gateway, completion: @escaping (String) -> Void) {
        let showsKeys: Bool = sections.isEmpty || !sections.isDisjoint(with: ["keyspace", "default", "all", "everything"])
        guard showsKeys else { return gather(sections, gateway, completion: completion) }
        countKeys(gateway) { [self] _ in gather(sections, gateway, completion: completion) }
    }

    private func gather(_ sections: Set<String>, _ gateway: Gateway, completion: @escaping (String) -> Void) {
        gateway.gather { gateway in
            LoopNumbers(
                counters: gateway.counters, totals: gateway.clock.totals,
                blocked: gateway.handlers.values.compactMap(\.waiting.blocked).map { ($0.keys, $0.awaitsGroup) },
                subscriberCount: gateway.handlers.values.count { $0.client?.isSubscriber ?? false },
                rate: gateway.rate.value(at: gateway.eventLoop.now))
        } completion: { [self] loops in
            gateway.service.info { [self] in completion(text(of: sections, loops, gateway, ofService: $0)) }
        }
    }

    /// Asks this datacenter's replicas. `INFO` has to work while they can't answer, so their previous answer stands in after a short time.
    func countKeys(_ gateway: Gateway, completion: @escaping ([Int64]) -> Void) {
        var waiting: (([Int64]) -> Void)? = completion
        var deadline: Scheduled<Void>?
        func finish() {
            deadline?.cancel()
            waiting.take()?(gateway.shared.databaseSizes.withLock { $0 })
        }
        guard countsUnderway < Self.countsMax else { return finish() }
        countsUnderway += 1
        gateway.service.execute(.databaseSizes) { [self] reply in
            countsUnderway -= 1
            if case .outcome(.integers(let sizes)) = reply { gateway.shared.databaseSizes.withLock { $0 = sizes.map { $0 ?? 0 } } }
            finish()
        }
        if waiting != nil { deadline = gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.countTimeMax, finish) }
    }

    private func text(of sections: Set<String>, _ loops: [LoopNumbers], _ gateway: Gateway, ofService: Sections) -> String {
        let isWhole = !sections.isDisjoint(with: ["all", "everything"])
        let isUsual = isWhole || sections.isEmpty || sections.contains("default")
        func isWanted(_ section: String, isUsual: Bool) -> Bool { isUsual || sections.contains(section.lowercased()) }
        let totals = loops.reduce(into: CommandTotals()) { $0.add($1.totals) }
        let errors: Sections = [("Stats", [("total_error_replies", String(totals.errorCount))]), ("Errorstats", totals.errorFields)]
        var all = (ownSections(loops, gateway) + errors + ofService).filter { isWanted($0.section, isUsual: isUsual) }
        if isWanted("Commandstats", isUsual: isWhole) { all.append(("Commandstats", totals.fields)) }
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

    private func ownSections(_ loops: [LoopNumbers], _ gateway: Gateway) -> Sections {
        let shared = gateway.shared
        let memory = gateway.shared.memory
        let uptime = (gateway.eventLoop.now - startedAt).nanoseconds / 1_000_000_000
        let blocked = loops.flatMap(\.blocked)
        let counters = loops.reduce(into: GatewayCounters()) { $0.add($1.counters) }
        let subscriberCount = loops.reduce(0) { $0 + $1.subscriberCount }
        let tracking = shared.clients.withLock { (clientCount: $0.tracking.modes.count, keyCount: $0.tracking.keyCount) }
        let scriptCount = gateway.scripts.cache.count
        let databaseSizes = shared.databaseSizes.withLock { $0 }
        return [
            (
                "Server",
                [
                    ("redis_version", Gateway.redisVersion), ("decree_version", version), ("redis_mode", "standalone"),
                    ("tcp_port", String(gateway.address.port)), ("uptime_in_seconds", String(uptime)),
                    ("uptime_in_days", String(uptime / 86_400)), ("event_loops", String(loops.count)),
                ]
            ),
            (
                "Clients",
                [
                    ("connected_clients", String(gateway.connectedClients)), ("maxclients", String(gateway.options.clientsMax)),
                    ("blocked_clients", String(blocked.count)),
                    ("total_blocking_keys", String(Set(blocked.flatMap(\.keys)).count)),
                    ("total_blocking_keys_on_nokey", String(Set(blocked.filter(\.awaitsGroup).flatMap(\.keys)).count)),
                    ("tracking_clients", String(tracking.clientCount)),
                    ("pubsub_clients", String(subscriberCount)),
                    ("unfinished_request_bytes", String(memory.unfinishedRequestBytes)),
                    ("waiting_request_bytes", String(memory.requests.bytes)),
                    ("waiting_reply_bytes", String(memory.waitingReplyBytes)),
                ]
            ),
            (
                "Memory",
                [
                    ("number_of_cached_scripts", String(scriptCount)), ("maxmemory", "0"), ("maxmemory_policy", "noeviction"),
                ]
            ),
            (
                "Persistence",
                [("loading", "0"), ("rdb_changes_since_last_save", "0"), ("rdb_bgsave_in_progress", "0"), ("aof_enabled", "1")]
            ),
            ("Cluster", [("cluster_enabled", "0")]),
            // A time of 0 means that it is not known.
            ("Keyspace", databaseSizes.enumerated().filter { $0.element > 0 }.map { ("db\($0.offset)", "keys=\($0.element),avg_ttl=0") }),
            (
                "Stats",
                [
                    ("total_connections_received", String(counters.connections)),
                    ("total_commands_processed", String(counters.commands)),
                    ("instantaneous_ops_per_sec", String(loops.reduce(0) { $0 + $1.rate })),
                    ("keyspace_hits", String(counters.hits)), ("keyspace_misses", String(counters.misses)), ("evicted_keys", "0"),
                    ("total_net_input_bytes", String(counters.inputBytes)), ("total_net_output_bytes", String(counters.outputBytes)),
                    ("rejected_connections", String(counters.rejectedConnections)),
                    ("stalled_connections", String(counters.stalledConnections)),
                    ("protocol_errors", String(counters.protocolErrors)),
                    ("refused_plain_connections", String(counters.refusedPlain)),
                    ("acl_access_denied_auth", String(counters.refusedAuthentications)),
                    ("acl_access_denied_cmd", String(counters.refusedCommands)),
                    ("acl_access_denied_key", String(counters.refusedKeys)),
                    ("acl_access_denied_channel", String(counters.refusedChannels)),
                    ("cut_subscribers", String(counters.cutSubscribers)),
                    ("pubsub_channels", String(gateway.subscriptionCount(of: .channel))),
                    ("pubsub_patterns", String(gateway.subscriptionCount(of: .pattern))),
                    ("tracking_total_keys", String(tracking.keyCount)),
                    ("pubsubshard_channels", String(gateway.subscriptionCount(of: .shardChannel))),
                ]
            ),
        ]
    }
}
