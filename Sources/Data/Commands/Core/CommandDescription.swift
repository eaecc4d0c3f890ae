/// A command's metadata. `COMMAND` reports it, and arity checks and ACLs use it.
package struct CommandDescription: Sendable {
    package enum Flag: String, Sendable {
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

    /// Redis's ACL categories. A command does not list those that follow from its flags.
    package enum Category: String, Sendable, CaseIterable {
        case keyspace, read, write, set, sortedset, list, hash, string, bitmap, stream, pubsub, admin, fast, slow, blocking, dangerous
        case connection, transaction, scripting, hyperloglog, geo
    }

    /// What a command does with its keys, and with their values.
    package enum KeyAccess: String, Sendable {
        case readOnly = "RO"
        case readWrite = "RW"
        case overwrite = "OW"
        case remove = "RM"
        case access, update, insert, delete
        case variable = "variable_flags"
        case notKey = "not_key"
    }

    /// Redis's command tips, for clients that spread commands over several servers.
    package enum Tip: String, Sendable {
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

    package enum Group: String, Sendable {
        case connection, generic, string, bitmap, server, cluster, transactions, pubsub, scripting
        case hash, set, list, stream, geo, hyperloglog
        case sortedSet = "sorted-set"
    }

    /// The command's name in lower case. A subcommand's name is, for example, `client|setname`.
    package let name: String
    /// The number of arguments, including the name. A negative number is a minimum: -3 means at least 3.
    package let arity: Int
    package let flags: [Flag]
    package let keys: KeyPositions
    package let group: Group
    package let categories: [Category]
    package let tips: [Tip]
    /// The version of Redis that introduced the command.
    package let since: String
    package let complexity: String
    package let summary: String

    /// `categories` overrides the group's default categories. Those that follow from the flags are added.
    package init(
        _ name: String, arity: Int, _ flags: [Flag], keys: KeyPositions, _ group: Group, categories: [Category]?, tips: [Tip],
        since: String, complexity: String, _ summary: String
    ) {
        self.name = name
        self.arity = arity
        self.flags = flags
        self.keys = keys
        self.group = group
        self.tips = tips
        self.since = since
        self.complexity = complexity
        self.summary = summary
        var all = (categories ?? group.categories) + [flags.contains(.fast) ? .fast : .slow]
        if flags.contains(.write) { all.append(.write) }
        // A read-only script command is not in `read`, since what the script reads is unknown.
        if flags.contains(.readonly), group != .scripting { all.append(.read) }
        if flags.contains(.admin) { all += [.admin, .dangerous] }
        self.categories = all
    }

    package func acceptsArgumentCount(_ argumentCount: Int) -> Bool { arity >= 0 ? argumentCount == arity : argumentCount >= -arity }
}

extension CommandDescription.Group {
    var categories: [CommandDescription.Category] {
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
