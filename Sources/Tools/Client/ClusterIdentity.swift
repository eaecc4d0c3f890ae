import DecreeSharding
package import DecreeStatus

/// Distinguishes a cluster from others. A node's advertised address may lead elsewhere from this machine, as with a tunnel or a container.
package struct ClusterIdentity {
    package let name: String
    /// Each shard's genesis, an ID from when its group was formed. Two clusters may share a name, but never a genesis.
    private var geneses: [String: String]
    private var mapIdentity: String?

    package init(_ node: StatusDocument) { self.init(node.cluster, [node]) }

    package init(_ status: ClusterStatus) { self.init(status.cluster, status.nodes.compactMap(\.status)) }

    private init(_ name: String, _ nodes: [StatusDocument]) {
        let groups = nodes.flatMap(\.shards) + nodes.compactMap { $0.map?.replica }
        self.name = name
        geneses = Dictionary(groups.compactMap { group in group.genesis.map { (group.name, $0) } }) { $1 }
        mapIdentity = nodes.lazy.compactMap { $0.map?.identity }.first
    }

    package func mayBeSameCluster(as other: ClusterIdentity) -> Bool {
        name == other.name && geneses.allSatisfy { other.geneses[$0] ?? $1 == $1 }
            && (mapIdentity == nil || other.mapIdentity == nil || mapIdentity == other.mapIdentity)
    }

    /// Adds the genesis IDs from `other` for the shards that have started since this identity was recorded.
    mutating func addGeneses(from other: ClusterIdentity) {
        geneses.merge(other.geneses) { own, _ in own }
        mapIdentity = mapIdentity ?? other.mapIdentity
    }

    /// Throws unless the connection leads to a node of this cluster.
    package func check(_ client: NodeClient, seconds: Int) throws(QueryError) {
        try check(client.status(seconds: seconds), at: client.address.description)
    }

    package func check(_ node: StatusDocument, at address: String) throws(QueryError) {
        guard mayBeSameCluster(as: ClusterIdentity(node)) else {
            throw QueryError("\(address) leads to another cluster, named \(node.cluster)")
        }
    }
}

extension StatusDocument {
    func isOfSameProcess(as other: StatusDocument) -> Bool {
        node == other.node && processID == other.processID && ClusterIdentity(self).mayBeSameCluster(as: ClusterIdentity(other))
    }
}

extension ClusterStatus {
    /// The status with replies from the wrong cluster or node turned into errors.
    package var withoutMisdirectedReplies: ClusterStatus {
        var checked = self
        for (index, answer) in nodes.enumerated() {
            guard let found = answer.status, found.cluster != cluster || found.node != answer.name else { continue }
            checked.nodes[index].status = nil
            checked.nodes[index].error = "\(answer.client) leads to node \(found.node) of cluster \(found.cluster)"
        }
        return checked
    }
}
