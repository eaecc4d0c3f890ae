import Gateway
import KeyValue
import Paxos
import Replica
import Sharding

/// A node's shards, by their places in the cluster file: those that have a replica here, and those that only other nodes have. It delivers their work:
/// messages from other nodes, completions from storage, and the shards' own turns. Each piece of work begins with storage's completions, because
/// these do not always wake the event loop. Confined to that loop.
final class NodeShards {
    private let mailbox: StorageMailbox
    private let ordinals: [ShardID: Int]
    private var replicated: [ShardServer?]
    /// A shard that had no replica here at first stays known, since it may still wait for answers.
    private var remote: [RemoteShard?]
    /// Takes what concerns no shard.
    weak var gateway: Gateway?
    var heartbeats: NodeHeartbeats?

    init(_ cluster: ClusterDescription, _ mailbox: StorageMailbox) {
        self.mailbox = mailbox
        ordinals = Dictionary(uniqueKeysWithValues: cluster.shards.enumerated().map { ($1.id, $0) })
        replicated = Array(repeating: nil, count: cluster.shards.count)
        remote = replicated.map { _ in nil }
    }

    /// Those with a replica here.
    var servers: [ShardServer] { replicated.compactMap(\.self) }

    func load(_ ordinal: Int) -> ShardLoad { replicated[ordinal]?.load ?? remote[ordinal]?.load ?? .none }

    func server(_ ordinal: Int) -> ShardServer? { replicated[ordinal] }
    func remote(_ ordinal: Int) -> RemoteShard? { remote[ordinal] }

    /// Storage may already have something to say to the server. It gets that with its first turn.
    func set(_ server: ShardServer?, at ordinal: Int) { replicated[ordinal] = server }

    /// The storage of a removed replica is closed.
    func isClosed(_ ordinal: Int) { mailbox.discard(ordinal) }

    func set(_ shard: RemoteShard, at ordinal: Int) { remote[ordinal] = shard }

    func deliver() {
        for (ordinal, event) in mailbox.take(for: { replicated[$0] != nil }) { replicated[ordinal]?.completed(event) }
    }

    func perform(_ ordinal: Int, _ work: (ShardServer) -> Void) {
        deliver()
        guard let server = replicated[ordinal] else { return }
        work(server)
        if mailbox.expect(server.awaited, of: ordinal) { deliver() }
    }

    /// A message for a shard that the cluster file does not have is dropped.
    func received(_ envelope: Envelope, _ shard: ShardID) {
        guard let ordinal = ordinals[shard] else { return }
        if replicated[ordinal] == nil { remote[ordinal]?.received(envelope) } else { perform(ordinal) { $0.received(envelope) } }
    }

    func received(_ message: ServiceMessage, from node: NodeID, _ shard: ShardID) {
        guard let ordinal = ordinals[shard] else { return }
        if replicated[ordinal] == nil {
            remote[ordinal]?.received(message, from: node)
        } else {
            remote[ordinal]?.takeAnswer(message)
            perform(ordinal) { $0.received(message, from: node) }
        }
    }

    func streamsChanged(with nodes: [NodeID]) {
        gateway?.streamsChanged(with: nodes)
        for ordinal in replicated.indices { perform(ordinal) { $0.streamsChanged(with: nodes) } }
    }
}
