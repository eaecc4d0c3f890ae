import DecreeCommands
import DecreeRESP
import DecreeSharding
import NIOCore
import Synchronization

/// What `cluster-mode: emulated` changes for one connection. Its primary is the node that the Sentinels name to its host.
struct ClusterEmulation {
    private let gateway: Gateway
    private let client: ClientState

    private static let noPeers: Reply = .error("CLUSTERDOWN this node does not know its peers yet")
    /// How long the nodes take to replace a primary whose connections have closed.
    private static let failoverTime: TimeAmount = .milliseconds(400)

    /// Nil without that setting.
    init?(_ gateway: Gateway, _ client: ClientState) {
        guard gateway.settings.clusterMode == .emulated else { return nil }
        self.gateway = gateway
        self.client = client
    }

    /// Some libraries send `READONLY` on every connection, and still expect the newest data from their primary.
    var isAtPrimary: Bool { map.map { $0.topology.isAssigned && $0.topology.primary.node == $0.topology.own.node } ?? false }

    /// Answers without giving the client's host a primary. Monitoring agents ask such questions.
    func describe(_ reply: (SlotMap) -> Reply) -> Reply { map.map(reply) ?? Self.noPeers }

    /// Answers once all nodes name the same primary to the client's host.
    func discover(_ reply: @escaping (SlotMap) -> Reply) -> Action {
        .gathering { completion in
            gateway.sentinelClients.whenStarted {
                _ = gateway.sentinelClients.topology(for: client)
                whenSettled {
                    if isAtPrimary { client.readsLocally = false }
                    completion(describe(reply))
                }
            }
        }
    }

    /// For a node that can't serve. Most libraries ask for a new map only after these two errors, or when they can't connect.
    func redirection(of command: CommandSpecification, _ arguments: Arguments) -> Action {
        guard let map, map.topology.primary.node != map.topology.own.node, let key = command.usedKeys(arguments).uses.first?.key else {
            return .lastReply(.error("CLUSTERDOWN this node reaches no majority, or not all shards: nothing has happened"))
        }
        return .lastReply(map.moved(key))
    }

    /// A cluster client writes on a `READONLY` connection only if its map is outdated. ioredis then uses any node, and would go on reading stale
    /// data until a `MOVED` makes it ask again. Nil if the write may go on here.
    func redirection(ofWriteAfterReadonly command: CommandSpecification, _ arguments: Arguments) -> Action? {
        guard let map, map.topology.isAssigned, let key = command.usedKeys(arguments).uses.first?.key else { return nil }
        if isAtPrimary { client.readsLocally = false }
        return .reply(map.moved(key))
    }

    /// A library that gets a dead primary may ask again only after seconds.
    private func whenSettled(_ body: @escaping () -> Void) {
        guard let view = gateway.options.sentinel, view.serves, let primary = map?.topology.primary.node, primary != view.own,
            !view.reached.contains(primary.id)
        else { return gateway.sentinelClients.whenSettled(for: client, body) }
        gateway.eventLoop.assumeIsolated().scheduleTask(in: Self.failoverTime, body)
    }

    private var map: SlotMap? {
        gateway.sentinelClients.knownTopology(for: client).map {
            SlotMap(topology: $0, offersTLS: gateway.shared.offersTLS.load(ordering: .relaxed))
        }
    }
}
