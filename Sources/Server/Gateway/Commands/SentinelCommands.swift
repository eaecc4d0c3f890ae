import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore

/// The `SENTINEL` command, by which clients find a node that serves. The master name that clients ask for is the name of the cluster.
enum SentinelCommands {
    private typealias Fields = [(String, String)]

    /// What a subcommand reveals about the client's topology, and so what all Sentinels have to agree on before it is answered.
    private enum Subject { case nothing, primary, replicas }

    static let container = CommandSpecification(
        container: "sentinel", .server, since: "2.8.4", "A container for the questions that clients ask a Sentinel.", subcommands)

    private static let noSuchPrimary: Reply = .error("ERR No such master with that name")
    private static let noPeers: Reply = .error("TRYAGAIN this node does not know its peers yet")
    /// The `s-down-time` field, by which some libraries recognize a dead node instead of by its flags. Its value is a placeholder, since
    /// nodes do not track that time.
    private static let downTime: Fields = [("s-down-time", "1")]

    private static let subcommands: [CommandSpecification] = [
        command("ckquorum", about: .nothing, "Says whether this node serves.") { topology, _ in
            let count: Int = topology.members(beside: topology.own.node).count(where: \.isAlive) + 1
            return topology.own.serves
                ? .simple("OK \(count) usable Sentinels. This node reaches a majority")
                : .error("NOQUORUM \(count) usable Sentinels. This node reaches no majority or not all shards, or stops")
        },
        command("get-master-addr-by-name", about: .primary, otherwise: .nullArray, "Returns the address of this host's primary.") {
            topology, _ in
            .array([.text(topology.primary.client.host), .text(String(topology.primary.client.port))])
        },
        .help("sentinel", .server, categories: [.connection]),
        command("master", about: .primary, "Describes this host's primary.") { topology, _ in primary(topology) },
        command("masters", takesName: false, about: .primary, "Describes this host's primary, as the only one.") { topology, _ in
            .array([primary(topology)])
        },
        command("myid", takesName: false, about: .nothing, "Returns the ID of this node.") { topology, _ in .text(topology.own.id) },
        command("replicas", about: .replicas, "Describes the nodes other than this host's primary.") { topology, _ in replicas(topology) },
        CommandSpecification(
            "sentinel|reset", arity: 3, .administrative, .server, since: "2.8.4", "Gives each host the node that it has asked first again."
        ) { arguments, _, gateway in
            guard let view = gateway.options.sentinel, view.decides else {
                return .error("NOQUORUM this node reaches no majority: ask another one")
            }
            guard Glob(arguments.copy(2)).matches(Array(view.cluster.utf8)) else { return .reply(.integer(0)) }
            gateway.sentinelClients.change { $0.sendHostsHome() }
            return .reply(.integer(1))
        },
        command("sentinels", about: .nothing, "Describes the other nodes, those of this datacenter first.") { sentinels($0, at: $1) },
        command("slaves", about: .replicas, "Describes the other nodes. REPLICAS is the newer name.") { topology, _ in replicas(topology) },
    ]

    /// Defines a `SENTINEL` subcommand that describes the client's topology. It is not flagged as administrative, so that an application's
    /// ACL user may send it.
    private static func command(
        _ name: String, takesName: Bool = true, about subject: Subject, otherwise: Reply = noSuchPrimary, _ summary: String,
        reply: @escaping @Sendable (ClientTopology, Entrance) -> Reply
    ) -> CommandSpecification {
        CommandSpecification(
            "sentinel|\(name)", arity: takesName ? 3 : 2, .anytime, .server, categories: [.connection], since: "2.8.4", summary
        ) {
            arguments, client, gateway in
            // StackExchange.Redis sends `SENTINEL MASTERS` on every connection, and treats any server that answers as a Sentinel. So refuse
            // it on the client port.
            if name == "masters", client.entrance != .sentinel, client.isStackExchange {
                return .error("ERR for StackExchange.Redis, only the port that the cluster file gives as sentinel: is a Sentinel")
            }
            guard let view = gateway.options.sentinel else { return .reply(noPeers) }
            guard !takesName || arguments.text(2) == view.cluster else { return .reply(otherwise) }
            return .gathering { completion in
                agree(on: subject, client, gateway) {
                    completion(gateway.sentinelClients.knownTopology(for: client).map { reply($0, client.entrance) } ?? noPeers)
                }
            }
        }
    }

    private static func agree(on subject: Subject, _ client: ClientState, _ gateway: Gateway, then answer: @escaping () -> Void) {
        guard subject != .nothing else { return answer() }
        gateway.sentinelClients.whenStarted {
            _ = gateway.sentinelClients.topology(for: client, mayReturn: client.entrance != .sentinel)
            if subject == .replicas { SentinelRoles(gateway, client).askedForReplicas() }
            gateway.sentinelClients.whenSettled(for: client, answer)
        }
    }

    private static func primary(_ topology: ClientTopology) -> Reply {
        let count: Int = topology.replicas.count
        let quorum: Int = (count + 1) / 2 + 1
        let fields: Fields = [
            ("flags", "master"), ("num-slaves", "\(count)"), ("num-other-sentinels", "\(count)"), ("quorum", "\(quorum)"),
            ("config-epoch", "\(topology.epoch)"), ("down-after-milliseconds", "\(SentinelObservation.silenceMax.nanoseconds / 1_000_000)"),
            ("role-reported", "master"),
        ]
        return description(topology.primary, named: topology.cluster, at: topology.primary.client, fields)
    }

    private static func replicas(_ topology: ClientTopology) -> Reply {
        let primary: Address = topology.primary.client
        return .array(
            topology.replicas.map { member -> Reply in
                let fields: Fields = [
                    ("flags", member.serves ? "slave" : "s_down,slave,disconnected"), ("role-reported", "slave"),
                    ("master-link-status", member.serves ? "ok" : "err"), ("master-link-down-time", "0"), ("master-host", primary.host),
                    ("master-port", "\(primary.port)"), ("slave-priority", "100"), ("slave-repl-offset", "0"),
                ]
                return description(member, named: member.client.description, at: member.client, fields + (member.serves ? [] : downTime))
            })
    }

    /// Returns the reply to `SENTINEL SENTINELS`. On the Sentinel port, nodes without such a port are left out, because a library that
    /// needs that port would take their client port for a data server.
    private static func sentinels(_ topology: ClientTopology, at entrance: Entrance) -> Reply {
        let others: [ClientTopology.Member] = topology.members(beside: topology.own.node).filter {
            entrance != .sentinel || $0.node.sentinel != nil
        }
        return .array(
            others.map {
                description(
                    $0, named: $0.id, at: $0.sentinel, $0.isAlive ? [("flags", "sentinel")] : [("flags", "s_down,sentinel")] + downTime)
            })
    }

    private static func description(_ member: ClientTopology.Member, named name: String, at address: Address, _ more: Fields) -> Reply {
        let fields: Fields = [("name", name), ("ip", address.host), ("port", String(address.port)), ("runid", member.id)]
        return .map((fields + more).flatMap { [.text($0), .text($1)] })
    }
}
