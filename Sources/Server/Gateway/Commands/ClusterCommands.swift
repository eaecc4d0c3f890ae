import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeSharding

/// `CLUSTER` and `ASKING`, for clients that know only Redis Cluster. They need `cluster-mode: emulated`.
enum ClusterCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(
            "asking", arity: 1, [.fast], .cluster, categories: [.connection], since: "3.0.0", "Answers OK: every node takes every key."
        ) { _, _, gateway in gateway.settings.clusterMode == .emulated ? .reply(.ok) : .error(clusterDisabledError) },
        CommandSpecification(
            container: "cluster", .cluster, since: "3.0.0", "A container for the questions of Redis Cluster's clients.",
            supportedSubcommands + unsupportedSubcommands),
    ]

    /// Redis's exact error for a server without cluster mode. Client libraries look for this text.
    private static let clusterDisabledError: String = "ERR This instance has cluster support disabled"

    private static let supportedSubcommands: [CommandSpecification] = [
        .makeHelpSubcommand("cluster", .cluster),
        subcommand("info", "Says whether this node serves, and how many nodes there are.") { cluster, _ in
            .reply(cluster.replyFromCurrentSlotMap { .verbatim($0.clusterInfoText) })
        },
        subcommand("keyslot", arity: 3, tips: [], "Returns the hash slot of a key.") { _, arguments in
            .reply(.integer(Int64(HashSlot.of(arguments.copy(2)))))
        },
        subcommand("links", since: "7.0.0", "Returns an empty list: there is no cluster bus.") { _, _ in .reply(.array([])) },
        subcommand("myid", tips: [], "Returns the ID of this node.") { cluster, _ in
            .reply(cluster.replyFromCurrentSlotMap { .text($0.topology.memberForThisNode.id) })
        },
        subcommand("myshardid", since: "7.2.0", "Returns an ID that all nodes have in common.") { cluster, _ in
            .reply(cluster.replyFromCurrentSlotMap { .text($0.emulatedShardID) })
        },
        subcommand("nodes", "Describes all nodes.") { cluster, _ in cluster.replyAfterAssigningPrimary { .verbatim($0.clusterNodesText) } },
        makeReplicasSubcommand("replicas", since: "5.0.0"),
        subcommand("shards", since: "7.0.0", "Describes one shard with all slots and nodes.") { cluster, _ in
            cluster.replyAfterAssigningPrimary(\.clusterShardsReply)
        },
        makeReplicasSubcommand("slaves", since: "3.0.0"),
        subcommand("slots", "Names a primary for all slots, and the other nodes that serve.") { cluster, _ in
            cluster.replyAfterAssigningPrimary(\.clusterSlotsReply)
        },
    ]

    private static let unsupportedSubcommands: [CommandSpecification] = [
        makeUnsupportedSubcommand("addslots", arity: -3),
        makeUnsupportedSubcommand("addslotsrange", arity: -4, since: "7.0.0"),
        makeUnsupportedSubcommand("bumpepoch", arity: 2, tips: [.anyOutput]),
        makeUnsupportedSubcommand("count-failure-reports", arity: 3, [.admin, .stale], tips: [.anyOutput], instead: "decree status"),
        makeUnsupportedSubcommand("countkeysinslot", arity: 3, [.stale], instead: "DBSIZE"),
        makeUnsupportedSubcommand("delslots", arity: -3),
        makeUnsupportedSubcommand("delslotsrange", arity: -4, since: "7.0.0"),
        makeUnsupportedSubcommand("failover", arity: -2),
        makeUnsupportedSubcommand("flushslots", arity: 2),
        makeUnsupportedSubcommand("forget", arity: 3),
        makeUnsupportedSubcommand("getkeysinslot", arity: 4, [.stale], tips: [.anyOutput], instead: "SCAN"),
        makeUnsupportedSubcommand("meet", arity: -4),
        makeUnsupportedSubcommand("replicate", arity: 3),
        makeUnsupportedSubcommand("reset", arity: -2, [.admin, .noscript, .stale]),
        makeUnsupportedSubcommand("saveconfig", arity: 2),
        makeUnsupportedSubcommand("set-config-epoch", arity: 3),
        makeUnsupportedSubcommand("setslot", arity: -4),
    ]

    private static func subcommand(
        _ name: String, arity: Int = 2, flags: [CommandDescription.Flag] = [.stale], tips: [CommandDescription.Tip] = [.anyOutput],
        since: String = "3.0.0", _ summary: String, action: @escaping @Sendable (ClusterEmulation, Arguments) -> Action
    ) -> CommandSpecification {
        CommandSpecification("cluster|\(name)", arity: arity, flags, .cluster, tips: tips, since: since, summary) {
            arguments, client, gateway in
            guard let cluster = ClusterEmulation(gateway, client) else { return .error(clusterDisabledError) }
            return action(cluster, arguments)
        }
    }

    private static func makeReplicasSubcommand(_ name: String, since: String) -> CommandSpecification {
        subcommand(name, arity: 3, flags: [.admin, .stale], since: since, "Describes all nodes but the primary.") { cluster, arguments in
            let id = arguments.prefix(2)
            return .reply(cluster.replyFromCurrentSlotMap { $0.clusterReplicasReply(of: id) })
        }
    }

    private static func makeUnsupportedSubcommand(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag] = [.admin, .noAsyncLoading, .stale],
        tips: [CommandDescription.Tip] = [], since: String = "3.0.0", instead: String = "decree apply"
    ) -> CommandSpecification {
        subcommand(name, arity: arity, flags: flags, tips: tips, since: since, "Is refused: use \(instead).") { _, _ in
            .error("ERR Redis Cluster is only emulated, and shards are key ranges: use \(instead)")
        }
    }
}
