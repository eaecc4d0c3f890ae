import DecreeSharding

/// The fields of `INFO` that are constant in Decree, and exist only because monitoring agents read them. They have the values of a Redis
/// that never evicts keys, forks, or rewrites its AOF.
enum ConstantInfoFields {
    static let memorySectionFields: ServerInfo.Fields = [
        ("maxmemory", "0"), ("maxmemory_human", "0B"), ("maxmemory_policy", "noeviction"), ("active_defrag_running", "0"),
    ]

    static let persistenceSectionFields: ServerInfo.Fields = [
        ("loading", "0"), ("async_loading", "0"), ("rdb_changes_since_last_save", "0"), ("rdb_bgsave_in_progress", "0"),
        ("rdb_last_bgsave_status", "ok"), ("rdb_last_bgsave_time_sec", "-1"), ("rdb_current_bgsave_time_sec", "-1"),
        ("aof_enabled", "1"), ("aof_rewrite_in_progress", "0"), ("aof_rewrite_scheduled", "0"), ("aof_last_rewrite_time_sec", "-1"),
        ("aof_current_rewrite_time_sec", "-1"), ("aof_last_bgrewrite_status", "ok"), ("aof_delayed_fsync", "0"),
    ]

    static let statsSectionFields: ServerInfo.Fields = [
        "evicted_keys", "sync_full", "sync_partial_ok", "sync_partial_err", "latest_fork_usec", "total_forks", "migrate_cached_sockets",
    ].map { ($0, "0") }

    /// Returns the reply to `INFO` inside a script. A script may run on any node, so it gets only the fields that are equal on all nodes.
    static func infoTextInsideScripts(_ mode: ClusterMode) -> String {
        let lines: [String] = [
            "# Server", "redis_version:\(Gateway.redisVersion)", "redis_mode:\(mode.redisName)", "",
            "# Memory", "maxmemory:0", "maxmemory_policy:noeviction", "",
            "# Replication", "role:master", "",
            "# Cluster", "cluster_enabled:\(mode == .emulated ? 1 : 0)", "",
        ]
        return lines.joined(separator: "\r\n")
    }
}

extension ClusterMode {
    /// The name of the mode in the replies to `INFO` and `HELLO`.
    var redisName: String { self == .emulated ? "cluster" : "standalone" }
}
