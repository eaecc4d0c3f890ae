import DecreeCommands
import DecreeRESP
import DecreeSharding
import NIOCore
import Synchronization

/// Makes the node look like a member of a Redis Cluster to one connection, under `cluster-mode: emulated`.
///
/// The client is shown one shard with all hash slots (`SlotMap`). Each client machine is assigned one node as its primary, the same one
/// that `SENTINEL` would name, and the other nodes appear as replicas. When that primary can't serve requests, `MOVED` and `CLUSTERDOWN`
/// errors send the client to another node.
struct ClusterEmulation {
    private let gateway: Gateway
    private let client: ClientState

    private static let peersUnknownError: Reply = .error("CLUSTERDOWN this node does not know its peers yet")
    /// The estimated time from a primary's connections closing until the other nodes have assigned its clients a new primary.
    private static let expectedFailoverDuration: TimeAmount = .milliseconds(400)

    /// Returns nil unless the cluster runs with `cluster-mode: emulated`.
    init?(_ gateway: Gateway, _ client: ClientState) {
        guard gateway.settings.clusterMode == .emulated else { return nil }
        self.gateway = gateway
        self.client = client
    }

    /// Whether this node is the client's assigned primary. If so, the `READONLY` command is ignored, because some libraries send it on
    /// every connection and still expect the newest data from their primary.
    var isClientAssignedToThisNode: Bool {
        slotMap.map { $0.topology.hasAssignedPrimary && $0.topology.primary.node == $0.topology.memberForThisNode.node } ?? false
    }

    /// Builds a reply from the current slot map, without assigning a primary to the client's machine. It is for commands such as
    /// `CLUSTER INFO`, whose senders are monitoring agents and need no primary.
    func replyFromCurrentSlotMap(_ reply: (SlotMap) -> Reply) -> Reply { slotMap.map(reply) ?? Self.peersUnknownError }

    /// Assigns a primary node to the client's machine if it has none. The reply is delayed until the other nodes have had time to learn of
    /// that, so that all of them name the same primary.
    func replyAfterAssigningPrimary(_ reply: @escaping (SlotMap) -> Reply) -> Action {
        .asyncReply { completion in
            gateway.sentinelEmulation.whenNodeHasStarted {
                _ = gateway.sentinelEmulation.assignPrimaryIfNeeded(for: client)
                whenNodesAgreeOnPrimary {
                    if isClientAssignedToThisNode { client.readsFromLocalReplica = false }
                    completion(replyFromCurrentSlotMap(reply))
                }
            }
        }
    }

    /// Returns the `MOVED` or `CLUSTERDOWN` error that sends a client to another node, for when this node can't reach a majority or all
    /// shards. Most libraries refresh their slot map only after one of these two errors, or when they can't connect.
    func redirectToServingNode(for command: CommandSpecification, _ arguments: Arguments) -> Action {
        guard let map = slotMap, map.topology.primary.node != map.topology.memberForThisNode.node,
            let key = command.usedKeys(arguments).uses.first?.key
        else {
            return .replyAndClose(.error("CLUSTERDOWN this node reaches no majority, or not all shards: nothing has happened"))
        }
        return .replyAndClose(map.movedRedirectError(key))
    }

    /// Returns a `MOVED` error for a write on a `READONLY` connection, or nil if the write may run here. Such a write shows that the
    /// client's slot map is outdated. Without a `MOVED`, the ioredis library would never refresh that map, and would keep reading stale
    /// data from arbitrary nodes.
    func redirectWriteOnReadonlyConnection(_ command: CommandSpecification, _ arguments: Arguments) -> Action? {
        guard let map = slotMap, map.topology.hasAssignedPrimary, let key = command.usedKeys(arguments).uses.first?.key else { return nil }
        if isClientAssignedToThisNode { client.readsFromLocalReplica = false }
        return .reply(map.movedRedirectError(key))
    }

    /// Runs `body` once all nodes have had time to agree on this client's primary. If that primary is unreachable, it first waits for the
    /// failover, because a library that is given a dead primary may take seconds to ask again.
    private func whenNodesAgreeOnPrimary(_ body: @escaping () -> Void) {
        guard let view = gateway.options.sentinel, view.canOwnNodeServeClients, let primary = slotMap?.topology.primary.node,
            primary != view.ownNode,
            !view.reachablePeers.contains(primary.id)
        else { return gateway.sentinelEmulation.afterPeerPropagationDelay(for: client, body) }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.expectedFailoverDuration, body)
    }

    private var slotMap: SlotMap? {
        gateway.sentinelEmulation.currentTopology(for: client).map {
            SlotMap(topology: $0, clientPortOffersTLS: gateway.shared.clientPortSupportsTLS.load(ordering: .relaxed))
        }
    }
}
