extension ClusterDescription {
    /// False if another cluster file only places replicas elsewhere. These move while nodes run.
    package func needsRestart(for next: ClusterDescription) -> Bool { withoutPlacement != next.withoutPlacement }

    /// Whether another cluster file lets the same users and nodes in.
    package func hasAccess(of other: ClusterDescription) -> Bool { encryption == other.encryption && plainUsers == other.plainUsers }

    /// Wherever they stand in the file.
    private var plainUsers: UsersSource? { if case .text(let text, _) = users { .text(text, firstLine: 0) } else { users } }

    private var withoutPlacement: ClusterDescription {
        let shards = shards.map {
            ShardDescription(id: $0.id, name: $0.name, keys: $0.keys, preferredLeader: $0.preferredLeader, source: $0.source)
        }
        return ClusterDescription(name: name, nodes: nodes, shards: shards, settings: settings, encryption: encryption, users: plainUsers)
    }

    /// Why the nodes of this cluster can't go on with another cluster file. Nil if they can. While some have the old file and some the new one, they
    /// work together.
    package func obstacle(to next: ClusterDescription) -> String? {
        guard next.name == name else { return "it describes the cluster \(next.name), and this one is \(name)" }
        for node in nodes {
            let place = next.node(named: node.name)?.id
            guard place == nil && next.node(node.id) == nil || place == node.id else {
                return """
                    it gives node \(node.name) another place in the list: new nodes come at its end, and one that has left stays there as \
                    \(node.name): removed
                    """
            }
        }
        let (former, ranges) = (originalRanges.map { "\($0.name) \($0.text)" }, next.originalRanges.map { "\($0.name) \($0.text)" })
        guard former != ranges else { return nil }
        let changed = ranges.first { !former.contains($0) } ?? former.first { !ranges.contains($0) } ?? ""
        return
            "it gives keys to other shards than before (\(changed)): a new shard gets its keys from another one, which it names with from:"
    }
}
