import DecreeCommands
import DecreeLoops
import DecreePaxos
import DecreeRESP
import DecreeRouting
import DecreeRows
import DecreeSharding
import Synchronization

/// The `CONFIG` command. `CONFIG SET` changes only settings of this node. It can't change those from the cluster's configuration file,
/// because they must be the same on all nodes.
enum ConfigCommands {
    static let containerCommand = CommandSpecification(
        container: "config", .server, since: "2.0.0", "A container for settings commands.", subcommands)

    private static let subcommands: [CommandSpecification] = [
        CommandSpecification(
            "config|get", arity: -3, .adminCommandFlags, .server, since: "2.0.0", complexity: "O(N)",
            "Returns the values of settings; they are set in the cluster file."
        ) { arguments, _, gateway in
            let patterns = (2..<arguments.count).map { Glob(Array(arguments.text($0).lowercased().utf8)) }
            let found = configNamesAndValues(of: gateway).filter { name, _ in patterns.contains { $0.matches(Array(name.utf8)) } }
            return .reply(.map(found.flatMap { name, value -> [Reply] in [.text(name), .text(value)] }))
        },
        .makeHelpSubcommand("config", .server),
        CommandSpecification(
            "config|resetstat", arity: 2, .adminCommandFlags, .server, tips: [.askAllNodes, .allSucceed], since: "2.0.0",
            "Sets the node's totals in INFO and its metrics of commands to 0."
        ) { _, _, gateway in
            gateway.onEveryLoop { gateway in
                gateway.counters = GatewayCounters()
                gateway.latencyRecorder.resetStatistics()
            }
            gateway.service.resetStatistics()
            return .reply(.ok)
        },
        CommandSpecification(
            "config|set", arity: -4, .adminCommandFlags, .server, tips: [.askAllNodes, .allSucceed], since: "2.0.0", complexity: "O(N)",
            "Changes settings of this node until its next start, such as maxclients; the others are set in the cluster file."
        ) { arguments, _, gateway in
            guard arguments.count.isMultiple(of: 2) else { throw RequestError.wrongArity("config|set") }
            try gateway.shared.options.withLock { (options) throws(RequestError) in
                options = try optionsAfterConfigSet(options, by: arguments, gateway)
            }
            gateway.sharedStateChanged()
            let options = gateway.options
            gateway.shared.slowLog.withLock { $0.trim(toEntryCount: options.slowLog.entriesMax) }
            gateway.withClientDirectory { $0.evictTrackedKeys(beyondLimit: options.trackedKeysMax) }
            return .reply(.ok)
        },
    ]

    /// Returns the names and values for `CONFIG GET`, sorted by name. `appendonly`, `databases`, `maxmemory` and `save` are not
    /// real settings: they have the fixed values with which a Redis would behave like Decree.
    private static func configNamesAndValues(of gateway: Gateway) -> [(String, String)] {
        let settings = gateway.settings
        let socket = gateway.options.sentinel?.ownNode.socket
        return [
            ("appendonly", "yes"),
            ("cluster-enabled", settings.clusterMode == .emulated ? "yes" : "no"),
            ("databases", String(Database.count)),
            ("key-bytes", String(settings.keyBytesMax)),
            ("latency-monitor-threshold", String(gateway.options.slowLog.latencyMonitorThresholdMilliseconds)),
            ("maxclients", String(gateway.options.clientsMax)),
            ("maxmemory", "0"),
            ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", gateway.options.keyspaceEvents.configValue),
            ("port", String(gateway.clientPortAddress.port)),
            ("proto-max-bulk-len", String(gateway.limits.requestParsingLimits.requestBytesMax)),
            ("reads", gateway.readConsistencyName),
            ("request-timeout", String(settings.requestTimeout.nanoseconds / 1_000_000)),
            ("save", ""),
            ("slowlog-log-slower-than", String(gateway.options.slowLog.slowerThanMicroseconds ?? -1)),
            ("slowlog-max-len", String(gateway.options.slowLog.entriesMax)),
            ("staleness", String(settings.stalenessMax.nanoseconds / 1_000_000)),
            ("timeout", String(gateway.options.idleTimeoutSeconds)),
            ("tracking-table-max-keys", String(gateway.options.trackedKeysMax)),
            ("transport", settings.transport.rawValue),
            ("unixsocket", socket?.path ?? ""),
            ("unixsocketperm", socket?.octalMode ?? "0"),
            ("value-bytes", String(settings.valueBytesMax)),
        ] + gateway.options.encodingThresholds.parameters
    }

    private static func optionsAfterConfigSet(_ options: SharedGatewayState.RuntimeOptions, by arguments: Arguments, _ gateway: Gateway)
        throws(RequestError)
        -> SharedGatewayState.RuntimeOptions
    {
        let current = Dictionary(configNamesAndValues(of: gateway), uniquingKeysWith: { $1 })
        var options = options
        var names = Set<String>()
        for index in stride(from: 2, to: arguments.count, by: 2) {
            let name = arguments.text(index).lowercased()
            let value = arguments.text(index + 1)
            guard let present = current[name] else {
                throw RequestError("ERR Unknown option or number of arguments for CONFIG SET - '\(arguments.prefix(index))'")
            }
            let failed = "ERR CONFIG SET failed (possibly related to argument '\(name)') - "
            guard names.insert(name).inserted else { throw RequestError(failed + "duplicate parameter") }
            func number(in range: ClosedRange<Int>) throws(RequestError) -> Int {
                if let number = arguments.integer(index + 1), range ~= Int(number) { return Int(number) }
                throw RequestError(failed + "argument must be between \(range.lowerBound) and \(range.upperBound) inclusive")
            }
            switch name {
            case "maxclients": options.clientsMax = try number(in: 1...gateway.limits.clientsMax)
            case "timeout": options.idleTimeoutSeconds = try number(in: 0...Int(Int32.max))
            case "tracking-table-max-keys": options.trackedKeysMax = try number(in: 0...Int.max)
            case "latency-monitor-threshold": options.slowLog.latencyMonitorThresholdMilliseconds = try number(in: 0...Int.max)
            case "slowlog-max-len": options.slowLog.entriesMax = try number(in: 0...SlowLog.entriesMaxUpperBound)
            case "slowlog-log-slower-than":
                let threshold = try number(in: -1...Int.max / 1000)
                options.slowLog.slowerThanMicroseconds = threshold < 0 ? nil : Int64(threshold)
            case "notify-keyspace-events":
                guard let events = KeyspaceEventFlags(value) else {
                    throw RequestError(failed + "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
                }
                options.keyspaceEvents = events
            default:
                guard options.encodingThresholds.set(name, arguments.integer(index + 1)) || value == present else {
                    throw RequestError(failed + "it can't be changed at run time; it is '\(present)'")
                }
            }
        }
        return options
    }
}
