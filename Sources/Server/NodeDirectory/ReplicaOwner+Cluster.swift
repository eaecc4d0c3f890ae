package import DecreeSharding
package import DecreeStorage

extension ReplicaOwner {
    package init(_ cluster: ClusterDescription, _ node: NodeDescription, _ shard: ShardDescription) {
        self.init(cluster: cluster.name, nodeName: node.name, node: node.id, shardName: shard.name, shard: shard.id)
    }
}
