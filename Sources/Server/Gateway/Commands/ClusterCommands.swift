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
            supportedSubcommands + refusedSubcommands),
    ]

    /// Redis's exact error for a server without cluster mode. Client libraries look for this text.
    private static let clusterDisabledError: String = "ERR This instance has cluster support disabled"

    private static let supportedSubcommands: [CommandSpecification] = [
        .help("cluster", .cluster),
        subcommand("info", "Says whether this node serves, and how many nodes there are.") { cluster, _ in
            .reply(cluster.replyFromKnownSlotMap { .verbatim($0.infoText) })
        },
        subcommand("keyslot", arity: 3, tips: [], "Returns the hash slot of a key.") { _, arguments in
            .reply(.integer(Int64(HashSlot.of(arguments.copy(2)))))
        },
        subcommand("links", since: "7.0.0", "Returns an empty list: there is no cluster bus.") { _, _ in .reply(.array([])) },
        subcommand("myid", tips: [], "Returns the ID of this node.") { cluster, _ in
            .reply(cluster.replyFromKnownSlotMap { .text($0.topology.ownMember.id) })
        },
        subcommand("myshardid", since: "7.2.0", "Returns an ID that all nodes have in common.") { cluster, _ in
            .reply(cluster.replyFromKnownSlotMap { .text($0.shardID) })
        },
        subcommand("nodes", "Describes all nodes.") { cluster, _ in cluster.replyAfterAssigningPrimary { .verbatim($0.nodesText) } },
        replicasSubcommand("replicas", since: "5.0.0"),
        subcommand("shards", since: "7.0.0", "Describes one shard with all slots and nodes.") { cluster, _ in
            cluster.replyAfterAssigningPrimary(\.shardsReply)
        },
        replicasSubcommand("slaves", since: "3.0.0"),
        subcommand("slots", "Names a primary for all slots, and the other nodes that serve.") { cluster, _ in
            cluster.replyAfterAssigningPrimary(\.slotsReply)
        },
    ]

    private static let refusedSubcommands: [CommandSpecification] = [
        refusedSubcommand("addslots", arity: -3),
        refusedSubcommand("addslotsrange", arity: -4, since: "7.0.0"),
        refusedSubcommand("bumpepoch", arity: 2, tips: [.anyOutput]),
        refusedSubcommand("count-failure-reports", arity: 3, [.admin, .stale], tips: [.anyOutput], instead: "decree status"),
        refusedSubcommand("countkeysinslot", arity: 3, [.stale], instead: "DBSIZE"),
        refusedSubcommand("delslots", arity: -3),
        refusedSubcommand("delslotsrange", arity: -4, since: "7.0.0"),
        refusedSubcommand("failover", arity: -2),
        refusedSubcommand("flushslots", arity: 2),
        refusedSubcommand("forget", arity: 3),
        refusedSubcommand("getkeysinslot", arity: 4, [.stale], tips: [.anyOutput], instead: "SCAN"),
        refusedSubcommand("meet", arity: -4),
        refusedSubcommand("replicate", arity: 3),
        refusedSubcommand("reset", arity: -2, [.admin, .noscript, .stale]),
        refusedSubcommand("saveconfig", arity: 2),
        refusedSubcommand("set-config-epoch", arity: 3),
        refusedSubcommand("setslot", arity: -4),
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

    private static func replicasSubcommand(_ name: String, since: String) -> CommandSpecification {
        subcommand(name, arity: 3, flags: [.admin, .stale], since: since, "Describes all nodes but the primary.") { cluster, arguments in
            let id: String = arguments.prefix(2)
            return .reply(cluster.replyFromKnownSlotMap { $0.replicasReply(of: id) })
        }
    }

    private static func refusedSubcommand(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag] = [.admin, .noAsyncLoading, .stale],
        tips: [CommandDescription.Tip] = [], since: String = "3.0.0", instead: String = "decree apply"
    ) -> CommandSpecification {
        subcommand(name, arity: arity, flags: flags, tips: tips, since: since, "Is refused: use \(instead).") { _, _ in
            .error("ERR Redis Cluster is only emulated, and shards are key ranges: use \(instead)")
        }
    }
}
