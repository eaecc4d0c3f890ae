import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeSharding

/// `CLUSTER` and `ASKING`, for clients that know only Redis Cluster. They need `cluster-mode: emulated`.
enum ClusterCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(
            "asking", arity: 1, [.fast], .cluster, categories: [.connection], since: "3.0.0", "Answers OK: every node takes every key."
        ) { _, _, gateway in gateway.settings.clusterMode == .emulated ? .reply(.ok) : .error(disabled) },
        CommandSpecification(
            container: "cluster", .cluster, since: "3.0.0", "A container for the questions of Redis Cluster's clients.",
            questions + refused),
    ]

    /// Redis's exact error for a server without cluster mode. Client libraries look for this text.
    private static let disabled: String = "ERR This instance has cluster support disabled"

    private static let questions: [CommandSpecification] = [
        .help("cluster", .cluster),
        command("info", "Says whether this node serves, and how many nodes there are.") { cluster, _ in
            .reply(cluster.describe { .verbatim($0.info) })
        },
        command("keyslot", arity: 3, tips: [], "Returns the hash slot of a key.") { _, arguments in
            .reply(.integer(Int64(HashSlot.of(arguments.copy(2)))))
        },
        command("links", since: "7.0.0", "Returns an empty list: there is no cluster bus.") { _, _ in .reply(.array([])) },
        command("myid", tips: [], "Returns the ID of this node.") { cluster, _ in .reply(cluster.describe { .text($0.topology.own.id) }) },
        command("myshardid", since: "7.2.0", "Returns an ID that all nodes have in common.") { cluster, _ in
            .reply(cluster.describe { .text($0.shardID) })
        },
        command("nodes", "Describes all nodes.") { cluster, _ in cluster.discover { .verbatim($0.nodes) } },
        replicas("replicas", since: "5.0.0"),
        command("shards", since: "7.0.0", "Describes one shard with all slots and nodes.") { cluster, _ in cluster.discover(\.shards) },
        replicas("slaves", since: "3.0.0"),
        command("slots", "Names a primary for all slots, and the other nodes that serve.") { cluster, _ in cluster.discover(\.slots) },
    ]

    private static let refused: [CommandSpecification] = [
        refusal("addslots", arity: -3),
        refusal("addslotsrange", arity: -4, since: "7.0.0"),
        refusal("bumpepoch", arity: 2, tips: [.anyOutput]),
        refusal("count-failure-reports", arity: 3, [.admin, .stale], tips: [.anyOutput], instead: "decree status"),
        refusal("countkeysinslot", arity: 3, [.stale], instead: "DBSIZE"),
        refusal("delslots", arity: -3),
        refusal("delslotsrange", arity: -4, since: "7.0.0"),
        refusal("failover", arity: -2),
        refusal("flushslots", arity: 2),
        refusal("forget", arity: 3),
        refusal("getkeysinslot", arity: 4, [.stale], tips: [.anyOutput], instead: "SCAN"),
        refusal("meet", arity: -4),
        refusal("replicate", arity: 3),
        refusal("reset", arity: -2, [.admin, .noscript, .stale]),
        refusal("saveconfig", arity: 2),
        refusal("set-config-epoch", arity: 3),
        refusal("setslot", arity: -4),
    ]

    private static func command(
        _ name: String, arity: Int = 2, flags: [CommandDescription.Flag] = [.stale], tips: [CommandDescription.Tip] = [.anyOutput],
        since: String = "3.0.0", _ summary: String, action: @escaping @Sendable (ClusterEmulation, Arguments) -> Action
    ) -> CommandSpecification {
        CommandSpecification("cluster|\(name)", arity: arity, flags, .cluster, tips: tips, since: since, summary) {
            arguments, client, gateway in
            guard let cluster = ClusterEmulation(gateway, client) else { return .error(disabled) }
            return action(cluster, arguments)
        }
    }

    private static func replicas(_ name: String, since: String) -> CommandSpecification {
        command(name, arity: 3, flags: [.admin, .stale], since: since, "Describes all nodes but the primary.") { cluster, arguments in
            let id: String = arguments.prefix(2)
            return .reply(cluster.describe { $0.replicas(of: id) })
        }
    }

    private static func refusal(
        _ name: String, arity: Int, _ flags: [CommandDescription.Flag] = [.admin, .noAsyncLoading, .stale],
        tips: [CommandDescription.Tip] = [], since: String = "3.0.0", instead: String = "decree apply"
    ) -> CommandSpecification {
        command(name, arity: arity, flags: flags, tips: tips, since: since, "Is refused: use \(instead).") { _, _ in
            .error("ERR Redis Cluster is only emulated, and shards are key ranges: use \(instead)")
        }
    }
}
