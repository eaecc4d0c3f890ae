import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore

/// The `SENTINEL` command, by which clients find a working node. Every node answers it as a Redis Sentinel would, and the master name is
/// the cluster's name.
enum SentinelCommands {
    private typealias Fields = [(String, String)]

    /// What the reply to a `SENTINEL` subcommand reveals: the client's primary, its replicas, or neither. A reply that reveals either is
    /// delayed until the other nodes have had time to learn this client's primary.
    private enum NodesNamedInReply { case nothing, primary, replicas }

    static let containerCommand = CommandSpecification(
        container: "sentinel", .server, since: "2.8.4", "A container for the questions that clients ask a Sentinel.", subcommands)

    private static let noSuchPrimaryError: Reply = .error("ERR No such master with that name")
    private static let peersUnknownError: Reply = .error("TRYAGAIN this node does not know its peers yet")
    /// The `s-down-time` field for a node that is down. Some libraries check for this field and ignore the `s_down` flag. Its value is a
    /// placeholder, since nodes do not track that time.
    private static let sdownTimeFields: Fields = [("s-down-time", "1")]

    private static let subcommands: [CommandSpecification] = [
        makeDiscoverySubcommand("ckquorum", about: .nothing, "Says whether this node serves.") { topology, _ in
            let count = topology.members(except: topology.memberForThisNode.node).count(where: \.isAlive) + 1
            return topology.memberForThisNode.canServeClients
                ? .simple("OK \(count) usable Sentinels. This node reaches a majority")
                : .error("NOQUORUM \(count) usable Sentinels. This node reaches no majority or not all shards, or stops")
        },
        makeDiscoverySubcommand(
            "get-master-addr-by-name", about: .primary, otherwise: .nullArray, "Returns the address of this host's primary."
        ) {
            topology, _ in
            .array([.text(topology.primary.clientAddress.host), .text(String(topology.primary.clientAddress.port))])
        },
        .makeHelpSubcommand("sentinel", .server, categories: [.connection]),
        makeDiscoverySubcommand("master", about: .primary, "Describes this host's primary.") { topology, _ in sentinelMasterReply(topology)
        },
        makeDiscoverySubcommand("masters", takesName: false, about: .primary, "Describes this host's primary, as the only one.") {
            topology, _ in
            .array([sentinelMasterReply(topology)])
        },
        makeDiscoverySubcommand("myid", takesName: false, about: .nothing, "Returns the ID of this node.") { topology, _ in
            .text(topology.memberForThisNode.id)
        },
        makeDiscoverySubcommand("replicas", about: .replicas, "Describes the nodes other than this host's primary.") { topology, _ in
            replicasReply(topology)
        },
        CommandSpecification(
            "sentinel|reset", arity: 3, .adminCommandFlags, .server, since: "2.8.4",
            "Gives each host the node that it has asked first again."
        ) { arguments, _, gateway in
            guard let view = gateway.options.sentinel, view.canReassignPrimaries else {
                return .error("NOQUORUM this node reaches no majority: ask another one")
            }
            guard Glob(arguments.copy(2)).matches(Array(view.clusterName.utf8)) else { return .reply(.integer(0)) }
            gateway.sentinelEmulation.updateState { $0.failBackToPreferredPrimaries() }
            return .reply(.integer(1))
        },
        makeDiscoverySubcommand("sentinels", about: .nothing, "Describes the other nodes, those of this datacenter first.") {
            sentinelsReply($0, at: $1)
        },
        makeDiscoverySubcommand("slaves", about: .replicas, "Describes the other nodes. REPLICAS is the newer name.") { topology, _ in
            replicasReply(topology)
        },
    ]

    /// Defines a `SENTINEL` subcommand that tells a client about its primary, its replicas or the Sentinels. It is not flagged as
    /// administrative, so that an application's ACL user may send it.
    private static func makeDiscoverySubcommand(
        _ name: String, takesName: Bool = true, about subject: NodesNamedInReply, otherwise: Reply = noSuchPrimaryError, _ summary: String,
        reply: @escaping @Sendable (EmulatedTopology, ListenerKind) -> Reply
    ) -> CommandSpecification {
        CommandSpecification(
            "sentinel|\(name)", arity: takesName ? 3 : 2, .noscriptLoadingStale, .server, categories: [.connection], since: "2.8.4",
            summary
        ) {
            arguments, client, gateway in
            // StackExchange.Redis sends `SENTINEL MASTERS` on every connection, and treats any server that answers as a Sentinel. So refuse
            // it on the client port.
            if name == "masters", client.listenerKind != .sentinel, client.usesStackExchangeRedis {
                return .error("ERR for StackExchange.Redis, only the port that the cluster file gives as sentinel: is a Sentinel")
            }
            guard let view = gateway.options.sentinel else { return .reply(peersUnknownError) }
            guard !takesName || arguments.text(2) == view.clusterName else { return .reply(otherwise) }
            return .asyncReply { completion in
                waitForSentinelsToAgree(on: subject, client, gateway) {
                    completion(
                        gateway.sentinelEmulation.currentTopology(for: client).map { reply($0, client.listenerKind) } ?? peersUnknownError)
                }
            }
        }
    }

    private static func waitForSentinelsToAgree(
        on subject: NodesNamedInReply, _ client: ClientState, _ gateway: Gateway, then answer: @escaping () -> Void
    ) {
        guard subject != .nothing else { return answer() }
        gateway.sentinelEmulation.whenNodeHasStarted {
            _ = gateway.sentinelEmulation.assignPrimaryIfNeeded(for: client, mayFailBack: client.listenerKind != .sentinel)
            if subject == .replicas { ClientRoleReporter(gateway, client).acquireReplicaRoleLease() }
            gateway.sentinelEmulation.afterPeerPropagationDelay(for: client, answer)
        }
    }

    private static func sentinelMasterReply(_ topology: EmulatedTopology) -> Reply {
        let count = topology.replicas.count
        let quorum = (count + 1) / 2 + 1
        let fields: Fields = [
            ("flags", "master"), ("num-slaves", "\(count)"), ("num-other-sentinels", "\(count)"), ("quorum", "\(quorum)"),
            ("config-epoch", "\(topology.primaryAssignmentEpoch)"),
            ("down-after-milliseconds", "\(ReachabilitySample.peerSilenceTimeout.nanoseconds / 1_000_000)"),
            ("role-reported", "master"),
        ]
        return nodeDescriptionReply(topology.primary, named: topology.clusterName, at: topology.primary.clientAddress, fields)
    }

    private static func replicasReply(_ topology: EmulatedTopology) -> Reply {
        let primary = topology.primary.clientAddress
        return .array(
            topology.replicas.map { member -> Reply in
                let fields: Fields = [
                    ("flags", member.canServeClients ? "slave" : "s_down,slave,disconnected"), ("role-reported", "slave"),
                    ("master-link-status", member.canServeClients ? "ok" : "err"), ("master-link-down-time", "0"),
                    ("master-host", primary.host),
                    ("master-port", "\(primary.port)"), ("slave-priority", "100"), ("slave-repl-offset", "0"),
                ]
                return nodeDescriptionReply(
                    member, named: member.clientAddress.description, at: member.clientAddress,
                    fields + (member.canServeClients ? [] : sdownTimeFields))
            })
    }

    /// Returns the reply to `SENTINEL SENTINELS`. On the dedicated Sentinel port, the reply lists only nodes that also have such a port.
    /// Any other node would be listed with its data port, which the client's library would not accept as a Sentinel.
    private static func sentinelsReply(_ topology: EmulatedTopology, at entrance: ListenerKind) -> Reply {
        let others: [EmulatedTopology.Member] = topology.members(except: topology.memberForThisNode.node).filter {
            entrance != .sentinel || $0.node.sentinel != nil
        }
        return .array(
            others.map {
                nodeDescriptionReply(
                    $0, named: $0.id, at: $0.sentinelAddress,
                    $0.isAlive ? [("flags", "sentinel")] : [("flags", "s_down,sentinel")] + sdownTimeFields)
            })
    }

    private static func nodeDescriptionReply(_ member: EmulatedTopology.Member, named name: String, at address: Address, _ more: Fields)
        -> Reply
    {
        let fields = [("name", name), ("ip", address.host), ("port", String(address.port)), ("runid", member.id)]
        return .map((fields + more).flatMap { [.text($0), .text($1)] })
    }
}
