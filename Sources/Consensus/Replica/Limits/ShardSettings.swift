package import DecreePaxos
package import DecreeSharding

extension ShardServer {
    package struct Settings: Hashable, Sendable {
        package let shard: ShardDescription
        package let localNode: NodeID
        package let clusterNodes: [NodeID]
        package let cluster: ClusterSettings
        package let paxosSettings: DecreePaxos.Settings
        package let limits: ShardLimits
        /// The shards to which a split or merge moves keys from this one.
        package let shardsReceivingKeys: [ShardDescription]
        /// The shard into which this one is being merged, with the keys that it gets. Nil unless there is such a merge.
        package let mergeTarget: ShardDescription?
        /// The shard's key range before any split. Nil for a group that is not restricted to a range.
        package let initialKeyRange: KeyRange?
        /// The cluster's past splits and merges. If a shard's data is lost and an empty group replaces it, that group learns from them
        /// which keys have moved to other shards. Nil for a group that can't be such a replacement.
        package let splitAndMergeHistory: ShardHistory?

        package init(
            shard: ShardDescription, localNode: NodeID, clusterNodes: [NodeID], cluster: ClusterSettings,
            paxosSettings: DecreePaxos.Settings = DecreePaxos.Settings(),
            limits: ShardLimits = ShardLimits(), shardsReceivingKeys: [ShardDescription] = [], mergeTarget: ShardDescription? = nil,
            initialKeyRange: KeyRange? = nil, splitAndMergeHistory: ShardHistory? = nil
        ) {
            self.splitAndMergeHistory = splitAndMergeHistory
            self.initialKeyRange = initialKeyRange
            self.shardsReceivingKeys = shardsReceivingKeys
            self.mergeTarget = mergeTarget
            self.shard = shard
            self.localNode = localNode
            self.clusterNodes = clusterNodes
            self.cluster = cluster
            self.paxosSettings = paxosSettings
            self.limits = limits
        }

        /// The key ranges that this shard could be serving: its own, and those that it is still to pass on to other shards.
        package var possiblyServedKeyRanges: [KeyRange] { ([shard] + shardsReceivingKeys).map(\.keys) }

        var bootstrapMembers: [NodeID] { shard.nodes ?? clusterNodes }
        /// All nodes but this one. Those that should have full replicas come first, then the witnesses, then the rest.
        package var peers: [NodeID] {
            (bootstrapMembers.filter { !shard.witnesses.contains($0) } + shard.witnesses + nodesWithoutReplica).filter { $0 != localNode }
        }
        var nodesWithoutReplica: [NodeID] { shard.nodes.map { members in clusterNodes.filter { !members.contains($0) } } ?? [] }
    }
}
