import Synchronization

/// The gateway's description of a command. Arity checks, dispatch, `COMMAND` and `COMMAND DOCS` all use it.
final class CommandSpecification: Sendable {
    enum Flag: String, Sendable {
        case write, readonly, fast, admin, loading, stale, noscript, pubsub
        case denyoom
        case noAuth = "no_auth"
        case allowBusy = "allow_busy"
        case skipSlowlog = "skip_slowlog"
        case skipMonitor = "skip_monitor"
        case noMandatoryKeys = "no_mandatory_keys"
        case movableKeys = "movablekeys"
        case blocking
        case noMulti = "no_multi"
        case noAsyncLoading = "no_async_loading"
    }

    /// Categories of Redis's access control lists. Those that follow from a command's flags are not repeated for it.
    enum Category: String, Sendable, CaseIterable {
        case keyspace, read, write, set, sortedset, list, hash, string, bitmap, stream, pubsub, admin, fast, slow, blocking, dangerous,
            connection,
            transaction, scripting
        case hyperloglog, geo
    }

    /// What a command does with its keys, and with their values.
    enum KeyAccess: String, Sendable {
        case readOnly = "RO"
        case readWrite = "RW"
        case overwrite = "OW"
        case remove = "RM"
        case access, update, insert, delete
        case variable = "variable_flags"
        case notKey = "not_key"
    }

    /// Redis's command tips, for clients that spread commands over several servers.
    enum Tip: String, Sendable {
        case anyOutput = "nondeterministic_output"
        case anyOrder = "nondeterministic_output_order"
        case askAllShards = "request_policy:all_shards"
        case askSeveralShards = "request_policy:multi_shard"
        case askSpecially = "request_policy:special"
        case askAllNodes = "request_policy:all_nodes"
        case oneSucceeds = "response_policy:one_succeeded"
        case logicalAnd = "response_policy:agg_logical_and"
        case allSucceed = "response_policy:all_succeeded"
        case sum = "response_policy:agg_sum"
        case minimum = "response_policy:agg_min"
        case answerSpecially = "response_policy:special"
    }

    enum Group: String, Sendable {
        case connection, generic, string, bitmap, server, cluster, transactions, pubsub, scripting
        case hash, set, list, stream, geo, hyperloglog
        case sortedSet = "sorted-set"
    }

    /// The positions of the keys among the arguments, where the name has position 0. A negative `last` counts from the end. All are 0 if
    /// the command has no keys.
    struct KeyPlaces: Hashable, Sendable {
        /// Keys with which the command does the same.
        struct Run: Hashable, Sendable {
            let first: Int
            let last: Int
            let step: Int
            let access: [KeyAccess]
            /// `first` is the number of keys, and they follow.
            var isCounted = false
            /// The keys are the first half of what follows the word `STREAMS`.
            var isAfterStreams = false
        }

        let runs: [Run]

        // Clients learn of keys that are counted from their flag, and from the description of the run.
        private var fixed: [Run] { runs.filter { !$0.isCounted && !$0.isAfterStreams } }
        var first: Int { fixed.first?.first ?? 0 }
        var last: Int { fixed.last?.last ?? 0 }
        var step: Int { fixed.first?.step ?? 0 }

        static let none = KeyPlaces(runs: [])
        static func one(_ access: KeyAccess...) -> KeyPlaces { run(1, 1, access) }
        static func two(_ access: KeyAccess...) -> KeyPlaces { run(1, 2, access) }
        static func all(_ access: KeyAccess...) -> KeyPlaces { run(1, -1, access) }
        static func pairs(_ access: KeyAccess...) -> KeyPlaces { run(1, -1, step: 2, access) }
        static func run(_ first: Int, _ last: Int, step: Int = 1, _ access: [KeyAccess]) -> KeyPlaces {
            KeyPlaces(runs: [Run(first: first, last: last, step: step, access: access)])
        }
        static func counted(at place: Int, _ access: KeyAccess...) -> KeyPlaces {
            KeyPlaces(runs: [Run(first: place, last: 0, step: 1, access: access, isCounted: true)])
        }
        static func + (left: KeyPlaces, right: KeyPlaces) -> KeyPlaces { KeyPlaces(runs: left.runs + right.runs) }
    }

    /// In lower case. The name of a subcommand is, for example, `client|setname`.
    let name: String
    let verb: CommandVerb
    /// The number of arguments, including the name. A negative number is a minimum: -3 means at least 3.
    let arity: Int
    let flags: [Flag]
    let keys: KeyPlaces
    let group: Group
    let categories: [Category]
    let tips: [Tip]
    /// The version of Redis that introduced the command.
    let since: String
    let complexity: String
    let summary: String
    let subcommands: [CommandSpecification]
    /// Counts the commands and subcommands in the order in which they were made.
    let ordinal: Int
    private static let madeCount = Atomic(0)

    init(
        _ name: String, _ verb: CommandVerb, arity: Int, _ flags: [Flag], keys: KeyPlaces = .none, _ group: Group,
        categories: [Category]? = nil, tips: [Tip] = [], since: String, complexity: String = "O(1)", _ summary: String,
        subcommands: [CommandSpecification] = []
    ) {
        self.name = name
        self.verb = verb
        self.arity = arity
        self.flags = flags
        self.keys = keys
        self.group = group
        // What a script reads is unknown.
        let known = group == .scripting ? flags.filter { $0 != .readonly } : flags
        self.categories = (categories ?? group.categories) + Self.categories(of: known)
        self.tips = tips
        self.since = since
        self.complexity = complexity
        self.summary = summary
        self.subcommands = subcommands
        ordinal = Self.madeCount.add(1, ordering: .relaxed).oldValue
    }

    private static func categories(of flags: [Flag]) -> [Category] {
        var categories: [Category] = [flags.contains(.fast) ? .fast : .slow]
        if flags.contains(.write) { categories.append(.write) }
        if flags.contains(.readonly) { categories.append(.read) }
        if flags.contains(.admin) { categories += [.admin, .dangerous] }
        return categories
    }

    func takes(_ argumentCount: Int) -> Bool { arity >= 0 ? argumentCount == arity : argumentCount >= -arity }

    /// The last part of a subcommand's name: `setname` of `client|setname`.
    var lastName: Substring { name.split(separator: "|").last ?? "" }
}

extension CommandSpecification.Group {
    var categories: [CommandSpecification.Category] {
        switch self {
        case .connection: [.connection]
        case .generic: [.keyspace]
        case .string: [.string]
        case .bitmap: [.bitmap]
        case .transactions: [.transaction]
        case .pubsub: [.pubsub]
        case .scripting: [.scripting]
        case .hash: [.hash]
        case .set: [.set]
        case .sortedSet: [.sortedset]
        case .list: [.list]
        case .stream: [.stream]
        case .geo: [.geo]
        case .hyperloglog: [.hyperloglog]
        case .server, .cluster: []
        }
    }
}

/// Selects what `CommandInterpreter` does for a command.
enum CommandVerb: Hashable, Sendable {
    case ping, echo, quit, reset, hello, auth, select, readonly, readwrite
    case clientID, clientSetName, clientGetName, clientInfo, clientList, clientSetInfo, clientNoEvict, clientNoTouch
    case command, commandCount, commandDocs, commandInfo, commandKeys, commandList
    case configGet, info, time, decreeStatus, decreeConfiguration, decreeMembers, decreeReplace, decreeReplica, decreeSnapshot, decreeSplit,
        decreeTrust, decreeMap, decreeMiddle
    case get, set, setIfAbsent, getSet, getDelete, multiGet, multiSet, length, append
    case increment, decrement, incrementBy, decrementBy
    case getRange, setRange, incrementDecimal, multiSetIfAbsent, commonSubsequence
    case setBit, getBit, countBits, findBit, bitField, readBitField, combineBits
    case setForSeconds, setForMilliseconds, getAndExpire, persist
    case expire, expireInMilliseconds, expireAt, expireAtMilliseconds
    case timeToLive, timeToLiveInMilliseconds, expiryTime, expiryTimeInMilliseconds
    case deleteAll, deleteDatabase, move, swapDatabases
    case multi, execute, discard, watch, unwatch, wait
    case subscribe(SubscriptionKind), unsubscribe(SubscriptionKind), publish(isSharded: Bool)
    case activeChannels(SubscriptionKind), subscriberCounts(SubscriptionKind), patternCount
    case evaluate(Script.Reference), scriptLoad, scriptExists, scriptFlush, scriptKill, scriptShow
    case clientTracking, clientCaching, clientTrackingInfo, clientGetRedirect
    case slowLogGet, slowLogLength, slowLogReset
    case clientKill, clientPause, clientUnpause, clientUnblock, clientReply, configSet, resetStatistics, memoryUsage
    case callFunction(isReadOnly: Bool), functionLoad, functionDelete, functionFlush, functionList, functionStats, functionDump,
        functionRestore
    case copy, rename, renameIfAbsent, objectEncoding, objectReferences
    case listCategories, tryOut, makePassword, describeUser, listUsers(areWhole: Bool), accessLog, changeUser, whoAmI
    case collection(CollectionVerb), stream(StreamVerb)
    case geo(GeoVerb), geoSearch(GeoSearchVerb), hyperLogLog(HyperLogLogVerb)
    case role, save, lastSave, shutDown, moduleList, clusterMode, monitor
    case delete, deleteIfEqual, dump, restore, exists, type, scan, keys, randomKey, databaseSize
    /// The command has subcommands, and does nothing by itself.
    case container
    /// The subcommand `HELP` of a command.
    case help

    /// Whether the shard's leader computes the result from what it reads, as for a script, and the log gets the effects.
    var isComputed: Bool {
        switch self {
        case .geoSearch, .hyperLogLog: true
        default: false
        }
    }
}
