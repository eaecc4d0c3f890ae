package import DecreePaxos

/// The contents of the cluster file: nodes, shards and settings. The file decides only a group's first members. After that, the group's log
/// decides who votes.
package struct ClusterDescription: Hashable, Sendable {
    package let name: String
    /// The nodes, in the file's order. A node's ID is its position, from 1. The positions of removed nodes are not reused.
    package let nodes: [NodeDescription]
    /// The shards, sorted by key range. A shard that is merged into another comes before that one.
    package let shards: [ShardDescription]
    /// The shards that no longer have replicas, because they were merged into others or their split was cancelled.
    package let removedShards: [ShardDescription]
    package let history: ShardHistory
    package let keyOwners: KeyToShardIndex
    package let settings: ClusterSettings
    /// The TLS settings. Nil if nothing is encrypted.
    package let encryption: EncryptionSettings?
    /// Where the ACL users are defined. Nil if there are none, so that every client may run every command.
    package let users: UsersSource?

    package init(
        name: String, nodes: [NodeDescription], shards: [ShardDescription], settings: ClusterSettings,
        encryption: EncryptionSettings? = nil,
        users: UsersSource? = nil
    ) {
        self.encryption = encryption
        self.users = users
        self.name = name
        self.nodes = nodes
        let ordered = ShardHistory.ordered(shards)
        let existing = ordered.filter { !$0.isRemoved }
        self.shards = existing
        removedShards = ordered.filter(\.isRemoved)
        history = ShardHistory(ordered)
        keyOwners = KeyToShardIndex(existing)
        self.settings = settings
    }

    /// The shards that own keys once all splits and merges have finished, ascending by key range.
    package var owners: [ShardDescription] { keyOwners.ordinals.map { shards[$0] } }

    package var nodeArrayLength: Int { Int(nodes.map(\.id.rawValue).max() ?? 0) + 1 }

    package func node(named name: String) -> NodeDescription? { nodes.first { $0.name == name } }
    package func node(_ id: NodeID) -> NodeDescription? { nodes.first { $0.id == id } }

    /// The nodes on which the cluster file places replicas of a shard, ascending.
    package func nodes(of shard: ShardDescription) -> [NodeID] { shard.nodes ?? nodes.map(\.id) }

    /// The read mode of a shard's group, or nil for the default. The cluster map's group uses no read leases, since nodes poll it in their
    /// own tables.
    package func reads(of shard: ShardDescription) -> ReadMode? {
        shard.id == Self.mapID && settings.reads == .everywhere ? .lease : shard.reads ?? settings.reads
    }
}

package struct NodeDescription: Hashable, Sendable {
    package let id: NodeID
    package let name: String
    package let datacenter: String
    /// The address for other nodes. UDP and TCP use the same port.
    package let peer: Address
    /// The address for Redis clients.
    package let client: Address
    /// The address on which the node answers only as a Redis Sentinel.
    package let sentinel: Address?
    package let socket: UnixSocket?
    package let http: Address?
    /// The host to listen on, if it differs from the one that others connect to.
    package let listen: String?
    /// Whether automatic placement of shard replicas skips this node.
    package let isDrained: Bool

    package init(
        id: NodeID, name: String, datacenter: String, peer: Address, client: Address, http: Address?, listen: String? = nil,
        isDrained: Bool = false, sentinel: Address? = nil, socket: UnixSocket? = nil
    ) {
        self.id = id
        self.name = name
        self.datacenter = datacenter
        self.peer = peer
        self.client = client
        self.sentinel = sentinel
        self.socket = socket
        self.http = http
        self.listen = listen
        self.isDrained = isDrained
    }

    package func listenAddress(for address: Address) -> Address { Address(host: listen ?? address.host, port: address.port) }
}

package struct ShardDescription: Hashable, Sendable {
    package let id: ShardID
    package let name: String
    package let keys: KeyRange
    /// The node that should lead while it is up and current.
    package let preferredLeader: NodeID?
    /// The nodes on which the cluster file places the shard's replicas, ascending. Nil means every node.
    package let nodes: [NodeID]?
    /// The nodes that should be witnesses, which vote and keep the log but have no table. Ascending. An existing replica keeps its role.
    package let witnesses: [NodeID]
    /// The shard from which this one is split off. It holds the keys until `decree apply` has moved them. Nil if there was no split.
    package let source: ShardID?
    /// The shard into which this one is merged, if any. `keys` is then the range that moves there.
    package let target: ShardID?
    /// Whether the shard's merge has finished, or its split was cancelled.
    package let isRemoved: Bool
    /// Whether the shard was added to a running cluster, for keys that no shard owned.
    package let isAdded: Bool
    /// The shard's own read mode. Nil to use the cluster's `reads` setting.
    package let reads: ReadMode?

    package init(
        id: ShardID, name: String, keys: KeyRange, preferredLeader: NodeID?, nodes: [NodeID]? = nil, source: ShardID? = nil,
        witnesses: [NodeID] = [], target: ShardID? = nil, isRemoved: Bool = false, isAdded: Bool = false, reads: ReadMode? = nil
    ) {
        self.source = source
        self.target = target
        self.isRemoved = isRemoved
        self.isAdded = isAdded
        self.reads = reads
        self.witnesses = witnesses
        self.id = id
        self.name = name
        self.keys = keys
        self.preferredLeader = preferredLeader
        self.nodes = nodes
    }

    /// Whether this shard's split from its source was cancelled, so that it never had keys.
    package var isSplitCancelled: Bool { isRemoved && target == nil }

    func with(keys: KeyRange) -> ShardDescription {
        ShardDescription(
            id: id, name: name, keys: keys, preferredLeader: preferredLeader, nodes: nodes, source: source, witnesses: witnesses,
            target: target, isRemoved: isRemoved, isAdded: isAdded, reads: reads)
    }
}
