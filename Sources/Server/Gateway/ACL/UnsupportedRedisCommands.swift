/// The commands and categories of Redis 8.8 and Valkey 9.1 that Decree lacks. An ACL rule that names one is accepted and has no effect. A
/// rule with any other unknown name is rejected as a typing error.
enum UnsupportedRedisCommands {
    private static let names = Set<Substring>(
        """
        arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek
        arset client|capa client|import-source clusterscan cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations
        cluster|migrateslots cluster|migration cluster|slot-stats cluster|syncslots commandlog commandlog|get commandlog|help
        commandlog|len commandlog|reset config|rewrite debug failover hotkeys hotkeys|get hotkeys|help hotkeys|reset
        hotkeys|start hotkeys|stop increx lolwut migrate module|load module|loadex module|unload object|freq object|idletime pfdebug
        pfselftest psync replconf replicaof restore-asking script|debug slaveof sync trimslots vadd vcard vdim vemb vgetattr vinfo
        vismember vlinks vrandmember vrange vrem vsetattr vsim xcfgset xidmprecord xnack
        @array @bloom @cms @cuckoo @json @search @tdigest @timeseries @topk
        """.split(whereSeparator: \.isWhitespace))

    /// The prefixes of the commands of the modules that are bundled with Redis and Valkey.
    private static let modulePrefixes: [String] = [
        "bf.", "cf.", "cms.", "ft.", "_ft.", "json.", "search.", "tdigest.", "timeseries.", "topk.", "ts.",
    ]

    static func contains(_ name: String) -> Bool { names.contains(name[...]) || modulePrefixes.contains(where: name.hasPrefix) }
}
