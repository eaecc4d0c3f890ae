import DecreePaxos
import DecreeShardState
import DecreeSharding

extension ClusterFile {
    /// The allowed ranges of `key-bytes` and `value-bytes`. A key and its value must fit into one message between nodes.
    private static let keyBytesRange = 1...SessionCommand.keyBytesMax
    private static let valueBytesLimit = 1...(64 << 20)
    /// The allowed log lengths, in slots. A log must hold several messages' worth of entries, and enough that a follower that misses a
    /// leadership handover or two can catch up without a snapshot.
    private static let logSlotsRange = 1_000...100_000_000
    private static let logBytesLimit = (16 << 20)...(1 << 40)
    private static let snapshotCountRange = 1...100
    private static let diskReserveLimit = (1 << 20)...(1 << 40)
    private static let cacheBytesLimit = (16 << 20)...(1 << 40)
    private static let timeoutRange = 10...600_000
    private static let idleTimeoutLimit = 1000...(7 * 86_400_000)

    /// The letters of Redis's `notify-keyspace-events`.
    private static let keyspaceEventLetters = "KEAg$lshzxetdmn"

    static func settings(from fields: inout YAMLFields) throws(ConfigurationProblem) -> ClusterSettings {
        var settings = ClusterSettings()
        settings.reads = try fields.choice("reads", of: ReadMode.self)
        if let transport = try fields.choice("transport", of: ClusterSettings.Transport.self) { settings.transport = transport }
        if let monitoring = try fields.choice("monitoring", of: ClusterSettings.Monitoring.self) { settings.monitoring = monitoring }
        if let mode = try fields.choice("replace", of: ClusterSettings.Replacement.self) { settings.replacement = mode }
        if let mode = try fields.choice("cluster-mode", of: ClusterMode.self) { settings.clusterMode = mode }
        if let timeout = try fields.duration("request-timeout", withinMilliseconds: timeoutRange) { settings.requestTimeout = timeout }
        if let staleness = try fields.duration("staleness", withinMilliseconds: timeoutRange) { settings.stalenessMax = staleness }
        if let timeout = try fields.duration("idle-timeout", withinMilliseconds: idleTimeoutLimit) {
            settings.idleTimeoutSeconds = (Int(timeout.milliseconds) + 999) / 1000
        }
        if let events = try fields.optionalText("keyspace-events") {
            guard events.allSatisfy({ keyspaceEventLetters.contains($0) }) else {
                throw fields.problem("keyspace-events", "'\(events)' may only have the letters \(keyspaceEventLetters), as in KEA")
            }
            settings.keyspaceEvents = events
        }
        if let delimiter = try fields.optionalText("family-delimiter") { settings.families = KeyFamilies(delimiter: delimiter) }
        if var limits = try fields.optionalMapping("limits") {
            if let bytes = try limits.size("key-bytes", within: keyBytesRange) { settings.keyBytesMax = bytes }
            if let bytes = try limits.size("value-bytes", within: valueBytesLimit) { settings.valueBytesMax = bytes }
            if let slots = try limits.number("log-slots", within: logSlotsRange) { settings.retainedLogSlots = slots }
            if let bytes = try limits.size("log-bytes", within: logBytesLimit) { settings.logBytesMax = bytes }
            if let count = try limits.number("snapshots", within: snapshotCountRange) { settings.snapshotsMax = count }
            if let bytes = try limits.size("disk-reserve", within: diskReserveLimit) { settings.diskReserveBytes = bytes }
            if let bytes = try limits.size("cache-bytes", within: cacheBytesLimit) { settings.cacheBytes = bytes }
            try limits.rejectUnknownFields()
        }
        return settings
    }
}
