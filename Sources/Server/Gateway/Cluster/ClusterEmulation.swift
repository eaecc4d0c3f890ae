import DecreeCommands
import DecreeRESP
import DecreeSharding
import NIOCore
import Synchronization

/// Makes the node look like a member of a Redis Cluster to one connection, under `cluster-mode: emulated`.
///
/// The client is shown one shard with all hash slots (`SlotMap`). Its *primary* is the node that the Sentinel logic has assigned to the
/// client's host, and the other nodes appear as replicas. When that node can't serve, `MOVED` and `CLUSTERDOWN` errors send the client to
/// another one.
struct ClusterEmulation {
    private let gateway: Gateway
    private let client: ClientState

    private static let peersUnknownError: Reply = .error("CLUSTERDOWN this node does not know its peers yet")
    /// How long the nodes take to replace a primary whose connections have closed.
    private static let failoverTime: TimeAmount = .milliseconds(400)

    /// Returns nil unless the cluster runs with `cluster-mode: emulated`.
    init?(_ gateway: Gateway, _ client: ClientState) {
        guard gateway.settings.clusterMode == .emulated else { return nil }
        self.gateway = gateway
        self.client = client
    }

    /// Whether this node is the primary assigned to the client's host. `READONLY` is ignored there, because some libraries send it on every
    /// connection and still expect the newest data from their primary.
    var isAtPrimary: Bool {
        slotMap.map { $0.topology.hasAssignedPrimary && $0.topology.primary.node == $0.topology.ownMember.node } ?? false
    }

    /// Builds a reply from the slot map as it is, without assigning a primary to the client's host. This serves the commands that
    /// monitoring agents send, which need no primary.
    func replyFromKnownSlotMap(_ reply: (SlotMap) -> Reply) -> Reply { slotMap.map(reply) ?? Self.peersUnknownError }

    /// Assigns a primary to the client's host if it has none, and builds the reply once all nodes have had time to learn of that
    /// assignment.
    func replyAfterAssigningPrimary(_ reply: @escaping (SlotMap) -> Reply) -> Action {
        .gathering { completion in
            gateway.sentinelClients.whenStarted {
                _ = gateway.sentinelClients.requestPrimary(for: client)
                whenPrimaryIsSettled {
                    if isAtPrimary { client.readsLocally = false }
                    completion(replyFromKnownSlotMap(reply))
                }
            }
        }
    }

    /// Returns the `MOVED` or `CLUSTERDOWN` error with which a node that can't serve sends a client away. Most libraries ask for a new slot
    /// map only after one of these two errors, or when they can't connect.
    func redirection(of command: CommandSpecification, _ arguments: Arguments) -> Action {
        guard let map = slotMap, map.topology.primary.node != map.topology.ownMember.node,
            let key = command.usedKeys(arguments).uses.first?.key
        else {
            return .lastReply(.error("CLUSTERDOWN this node reaches no majority, or not all shards: nothing has happened"))
        }
        return .lastReply(map.movedError(key))
    }

    /// Returns a `MOVED` error for a write on a `READONLY` connection, or nil if the write may run here. A cluster client sends such a
    /// write only if its slot map is outdated. ioredis then uses any node, and would go on reading stale data until a `MOVED` makes it ask
    /// again.
    func redirection(ofWriteAfterReadonly command: CommandSpecification, _ arguments: Arguments) -> Action? {
        guard let map = slotMap, map.topology.hasAssignedPrimary, let key = command.usedKeys(arguments).uses.first?.key else { return nil }
        if isAtPrimary { client.readsLocally = false }
        return .reply(map.movedError(key))
    }

    /// Runs `body` once the primary of the client's host is settled. If that primary is unreachable, waits for the failover first, because
    /// a library that is given a dead primary may take seconds to ask again.
    private func whenPrimaryIsSettled(_ body: @escaping () -> Void) {
        guard let view = gateway.options.sentinel, view.isServing, let primary = slotMap?.topology.primary.node, primary != view.ownNode,
            !view.reachedPeers.contains(primary.id)
        else { return gateway.sentinelClients.whenSettled(for: client, body) }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.failoverTime, body)
    }

    private var slotMap: SlotMap? {
        gateway.sentinelClients.knownTopology(for: client).map {
            SlotMap(topology: $0, offersTLS: gateway.shared.offersTLS.load(ordering: .relaxed))
        }
    }
}
