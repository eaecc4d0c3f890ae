extension CommandTable {
    /// The flags of commands that may be sent at any time, even before authentication or while the server is busy.
    private static let first: [CommandSpecification.Flag] = [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy]
    private static let quick: [CommandSpecification.Flag] = [.loading, .stale, .fast]
    private static let plain: [CommandSpecification.Flag] = [.noscript, .loading, .stale]

    static let connection: [CommandSpecification] = [
        .init(
            "auth", .auth, arity: -2, first, .connection, since: "1.0.0", "Authenticates the connection: the one user has no password."),
        .init(
            "client", .container, arity: -2, [], .connection, categories: [], since: "2.4.0", "A container for client connection commands.",
            subcommands: [
                .init(
                    "client|caching", .clientCaching, arity: 3, plain, .connection, since: "6.0.0",
                    "Says whether the client keeps what the next command reads."),
                .init(
                    "client|getname", .clientGetName, arity: 2, plain, .connection, since: "2.6.9", "Returns the name of the connection."),
                .init(
                    "client|getredir", .clientGetRedirect, arity: 2, plain, .connection, since: "6.0.0",
                    "Returns which client is told of changed keys instead of this one."),
                help("client", .connection, categories: [.connection]),
                .init(
                    "client|kill", .clientKill, arity: -3, [.admin] + plain, .connection, since: "2.4.0", complexity: "O(N)",
                    "Closes connections of this node: one by its address, or all that match."),
                .init("client|id", .clientID, arity: 2, plain, .connection, since: "5.0.0", "Returns the identifier of the connection."),
                .init(
                    "client|info", .clientInfo, arity: 2, plain, .connection, tips: [.anyOutput], since: "6.2.0",
                    "Returns information about the connection."),
                .init(
                    "client|list", .clientList, arity: -2, [.admin] + plain, .connection, tips: [.anyOutput], since: "2.4.0",
                    complexity: "O(N)",
                    "Lists the open connections of this node, or those of a TYPE, or with an ID."),
                .init(
                    "client|no-evict", .clientNoEvict, arity: 3, [.admin] + plain, .connection, since: "7.0.0",
                    "Accepted; nothing is evicted."),
                .init("client|no-touch", .clientNoTouch, arity: 3, plain, .connection, since: "7.2.0", "Accepted; reads touch nothing."),
                .init(
                    "client|pause", .clientPause, arity: -3, [.admin] + plain, .connection, since: "2.9.50",
                    "Lets the commands of this node's clients wait: all, or only those that may WRITE."),
                .init(
                    "client|reply", .clientReply, arity: 3, plain, .connection, since: "3.2.0", "Says whether the connection wants replies."
                ),
                .init(
                    "client|tracking", .clientTracking, arity: -3, plain, .connection, since: "6.0.0",
                    "Tells the client when a key changes that it has read."),
                .init(
                    "client|trackinginfo", .clientTrackingInfo, arity: 2, plain, .connection, since: "6.2.0",
                    "Returns what the connection has said about tracking."),
                .init(
                    "client|unblock", .clientUnblock, arity: -3, [.admin] + plain, .connection, since: "5.0.0", complexity: "O(log(N))",
                    "Ends the waiting of a client's command."),
                .init(
                    "client|unpause", .clientUnpause, arity: 2, [.admin] + plain, .connection, since: "6.2.0", complexity: "O(N)",
                    "Ends a pause."),
                .init(
                    "client|setinfo", .clientSetInfo, arity: 4, plain, .connection, since: "7.2.0",
                    "Sets the name or version of the client's library."),
                .init("client|setname", .clientSetName, arity: 3, plain, .connection, since: "2.6.9", "Sets the name of the connection."),
            ]),
        .init("echo", .echo, arity: 2, quick, .connection, since: "1.0.0", "Returns the given string."),
        .init("hello", .hello, arity: -1, first, .connection, since: "6.0.0", "Handshakes with the node: protocol version and name."),
        .init(
            "ping", .ping, arity: -1, [.fast], .connection, tips: [.askAllShards, .allSucceed], since: "1.0.0",
            "Returns the node's liveliness response."),
        .init("quit", .quit, arity: -1, first, .connection, since: "1.0.0", "Closes the connection once all replies have gone out."),
        .init(
            "readonly", .readonly, arity: 1, quick, .cluster, categories: [.connection], since: "3.0.0",
            "Lets this connection's queries be answered by the node's own datacenter, with bounded staleness."),
        .init("readwrite", .readwrite, arity: 1, quick, .cluster, categories: [.connection], since: "3.0.0", "Takes READONLY back."),
        .init("reset", .reset, arity: 1, first, .connection, since: "6.2.0", "Resets the connection."),
        .init("select", .select, arity: 2, quick, .connection, since: "1.0.0", "Changes the selected database."),
        .init(
            "wait", .wait, arity: 3, [.noscript], .generic, categories: [.connection], tips: [.askAllShards, .minimum], since: "3.0.0",
            "Returns on how many other nodes each write is durable at least when it is answered."),
    ]

    static let server: [CommandSpecification] = [
        .init(
            "cluster", .clusterMode, arity: -2, [], .cluster, since: "3.0.0",
            "Is refused: clients need no map of the shards, since every node takes commands for every key."),
        .init(
            "command", .command, arity: -1, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder], since: "2.8.13",
            complexity: "O(N)",
            "Returns detailed information about all commands.",
            subcommands: [
                .init(
                    "command|count", .commandCount, arity: 2, [.loading, .stale], .server, categories: [.connection], since: "2.8.13",
                    "Returns a count of commands."),
                .init(
                    "command|docs", .commandDocs, arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder],
                    since: "7.0.0", complexity: "O(N)",
                    "Returns documentary information about one, multiple or all commands."),
                .init(
                    "command|getkeys", .commandKeys, arity: -3, [.loading, .stale], .server, categories: [.connection], since: "2.8.13",
                    complexity: "O(N)", "Returns the keys that a whole command names."),
                help("command", .server, categories: [.connection]),
                .init(
                    "command|info", .commandInfo, arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder],
                    since: "2.8.13", complexity: "O(N)",
                    "Returns information about one, multiple or all commands."),
                .init(
                    "command|list", .commandList, arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder],
                    since: "7.0.0", complexity: "O(N)", "Returns a list of command names, or FILTERBY ACLCAT, MODULE or PATTERN."),
            ]),
        .init(
            "config", .container, arity: -2, [], .server, since: "2.0.0", "A container for settings commands.",
            subcommands: [
                .init(
                    "config|get", .configGet, arity: -3, [.admin] + plain, .server, since: "2.0.0", complexity: "O(N)",
                    "Returns the values of settings; they are set in the cluster file."),
                help("config", .server),
                .init(
                    "config|resetstat", .resetStatistics, arity: 2, [.admin] + plain, .server, tips: [.askAllNodes, .allSucceed],
                    since: "2.0.0", "Sets the node's totals in INFO and its metrics of commands to 0."),
                .init(
                    "config|set", .configSet, arity: -4, [.admin] + plain, .server, tips: [.askAllNodes, .allSucceed], since: "2.0.0",
                    complexity: "O(N)", "Changes maxclients of this node; the other settings are those of the cluster file."),
            ]),
        .init(
            "decree", .container, arity: -2, [], .server, since: "7.2.0", "A container for Decree's own commands.",
            subcommands: [
                .init(
                    "decree|config", .decreeConfiguration, arity: -2, [.admin] + plain, .server, since: "7.2.0",
                    "Returns the cluster file with which the node runs; with a text, takes that file."),
                help("decree", .server),
                .init(
                    "decree|map", .decreeMap, arity: -2, [.admin] + plain, .server, since: "7.2.0",
                    "Returns the cluster's map as JSON; decree apply changes it with CHECK, SET, TAKE and FINISH."),
                .init(
                    "decree|middle", .decreeMiddle, arity: 3, [.admin] + plain, .server, since: "7.2.0",
                    "Returns the key that halves this node's replica of a shard by size."),
                .init(
                    "decree|members", .decreeMembers, arity: -4, [.admin] + plain, .server, since: "7.2.0",
                    "Changes which nodes have replicas of a shard; asked of the shard's leader, again until it is done."),
                .init(
                    "decree|replica", .decreeReplica, arity: 4, [.admin] + plain, .server, since: "7.2.0",
                    "ADDs an empty replica of a shard to this node, or a WITNESS, or REMOVEs one that its group does without."),
                .init(
                    "decree|replace", .decreeReplace, arity: 4, [.admin] + plain, .server, since: "7.2.0",
                    "Gives a node's place in a shard's group to its newest life; asked of the shard's leader."),
                .init(
                    "decree|snapshot", .decreeSnapshot, arity: -3, [.admin] + plain, .server, since: "7.2.0", complexity: "O(N)",
                    "Makes a snapshot of this node's replica of a shard: slot, bytes, hash; or READs a piece of one."),
                .init(
                    "decree|split", .decreeSplit, arity: 3, [.admin] + plain, .server, since: "7.2.0", complexity: "O(N)",
                    "Moves a shard's keys there from the one that the cluster file names; asked of that one's leader, again until OK."),
                .init(
                    "decree|status", .decreeStatus, arity: 2, plain, .server, since: "7.2.0",
                    "Returns the node's view of the cluster as JSON."),
                .init(
                    "decree|trust", .decreeTrust, arity: 4, [.admin] + plain, .server, since: "7.2.0",
                    "Of a shard's tables that differ, takes this node's for right; asked where status shows them."),
            ]),
        .init(
            "info", .info, arity: -1, [.loading, .stale], .server, categories: [.dangerous],
            tips: [.anyOutput, .askAllShards, .answerSpecially], since: "1.0.0", "Returns information and statistics about the node."),
        .init(
            "memory", .container, arity: -2, [], .server, categories: [], since: "4.0.0", "A container for commands about memory.",
            subcommands: [
                help("memory", .server, since: "4.0.0"),
                .init(
                    "memory|usage", .memoryUsage, arity: -3, [.readonly], keys: .run(2, 2, [.readOnly]), .server, since: "4.0.0",
                    "Estimates the bytes that a key and its value take."),
            ]),
        .init(
            "bgrewriteaof", .save, arity: 1, [.admin, .noscript, .noAsyncLoading], .server, since: "1.0.0",
            "Answers OK: what has been acknowledged is durable."),
        .init(
            "bgsave", .save, arity: -1, [.admin, .noscript, .noAsyncLoading], .server, since: "1.0.0",
            "Answers OK: what has been acknowledged is durable."),
        .init(
            "lastsave", .lastSave, arity: 1, quick, .server, categories: [.admin, .dangerous], tips: [.anyOutput], since: "1.0.0",
            "Returns the time: everything up to now is durable."),
        .init(
            "module", .container, arity: -2, [], .server, since: "4.0.0", "A container for commands about modules.",
            subcommands: [
                help("module", .server),
                .init(
                    "module|list", .moduleList, arity: 2, [.admin, .noscript], .server, tips: [.anyOrder], since: "4.0.0",
                    "Returns an empty list: there are no modules."),
            ]),
        .init(
            "monitor", .monitor, arity: 1, [.admin] + plain, .server, since: "1.0.0",
            "Shows each command of this node's clients as it comes."),
        .init(
            "role", .role, arity: 1, first.filter { ![.noAuth, .allowBusy].contains($0) }, .server, categories: [.admin, .dangerous],
            since: "2.8.12", "Says that this node takes writes, as every node does."),
        .init(
            "save", .save, arity: 1, [.admin, .noscript, .noAsyncLoading, .noMulti], .server, since: "1.0.0", complexity: "O(1)",
            "Answers OK: what has been acknowledged is durable."),
        .init(
            "shutdown", .shutDown, arity: -1, [.admin, .noscript, .loading, .stale, .noMulti, .allowBusy], .server, since: "1.0.0",
            "Is refused: a node ends when its process gets SIGTERM."),
        .init("time", .time, arity: 1, quick, .server, tips: [.anyOutput], since: "2.6.0", "Returns the node's wall clock."),
    ]

    static func help(
        _ command: String, _ group: CommandSpecification.Group, categories: [CommandSpecification.Category] = [], since: String = "5.0.0"
    ) -> CommandSpecification {
        .init(
            "\(command)|help", .help, arity: 2, [.loading, .stale], group, categories: categories, since: since,
            "Returns what the subcommands do.")
    }
}
