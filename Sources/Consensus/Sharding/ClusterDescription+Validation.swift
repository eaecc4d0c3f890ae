import DecreeInvariants

extension ClusterDescription {
    /// The most nodes that a cluster may have, not counting removed ones.
    package static let nodesMax = 100
    /// The highest node number. A removed node keeps its number, and some arrays are indexed by it.
    package static let nodeNumberMax = 10_000
    package static let replicasMax = 15
    package static let shardsMax = 1024
    private static let nameLengthMax = 64

    /// Checks names and limits, and whether the parts of the description fit together.
    package func validate() throws(ClusterProblem) {
        try Self.validate(name: name, field: "cluster")
        guard 1...Self.nodesMax ~= nodes.count else {
            throw ClusterProblem(field: "nodes", text: "a cluster has 1 to \(Self.nodesMax) nodes, this one has \(nodes.count)")
        }
        guard !shards.isEmpty, shards.count + removedShards.count <= Self.shardsMax else {
            throw ClusterProblem(
                field: "shards",
                text: "a cluster has 1 to \(Self.shardsMax) shards, this one has \(shards.isEmpty ? 0 : shards.count + removedShards.count)"
            )
        }
        try validateNodes()
        try validateAddresses()
        let rules = MergeRules(self)
        try rules.validateMergeFields()
        try validateShards()
        try validateRanges()
        try rules.validateRanges()
        try validateFamilies()
        guard !history.initialShards.isEmpty else {
            throw ClusterProblem(field: "added", text: "the shards with which the cluster has begun can't stand here")
        }
    }

    private func validateNodes() throws(ClusterProblem) {
        var names: Set<String> = []
        for (node, next) in zip(nodes, nodes.dropFirst()) { invariant(node.id < next.id, "ids ascend in the cluster file") }
        for node in nodes {
            let field = "nodes.\(node.name)"
            try Self.validate(name: node.name, field: field)
            guard names.insert(node.name).inserted else {
                throw ClusterProblem(field: field, text: "two nodes have this name; each needs its own")
            }
        }
    }

    private func validateAddresses() throws(ClusterProblem) {
        var owners: [Address: String] = [:]
        for node in nodes {
            for (role, address) in [("peer", node.peer), ("client", node.client), ("sentinel", node.sentinel), ("http", node.http)] {
                guard let address else { continue }
                let field = "nodes.\(node.name).\(role)"
                if let owner = owners.updateValue(field, forKey: address) {
                    throw ClusterProblem(field: field, text: "\(address) is also \(owner); each needs its own port")
                }
            }
        }
    }

    private func validateShards() throws(ClusterProblem) {
        var names = [Self.mapID: Self.mapName]
        for shard in shards + removedShards {
            let field = "shards.\(shard.name)"
            try Self.validate(name: shard.name, field: field)
            if let other = names.updateValue(shard.name, forKey: shard.id) {
                throw ClusterProblem(field: field, text: "its name stands for the same number as that of '\(other)'; choose another name")
            }
            if let leader = shard.preferredLeader, node(leader) == nil {
                throw ClusterProblem(field: field + ".leader", text: "there is no such node")
            }
            try validateReplicas(of: shard, field)
            try validateWitnesses(of: shard, field)
            if !shard.isSplitCancelled { try validateSource(of: shard, field) }
        }
    }

    private func validateReplicas(of shard: ShardDescription, _ field: String) throws(ClusterProblem) {
        let replicas = nodes(of: shard)
        guard 1...Self.replicasMax ~= replicas.count else {
            throw ClusterProblem(
                field: field,
                text: "a shard has 1 to \(Self.replicasMax) replicas, this one has \(replicas.count): name its nodes, or write replicas: 3")
        }
        guard let leader = shard.preferredLeader, !replicas.contains(leader) else { return }
        throw ClusterProblem(
            field: field + ".leader", text: "\(node(leader)?.name ?? "it") has no replica of the shard; name a node that has")
    }

    private func validateWitnesses(of shard: ShardDescription, _ field: String) throws(ClusterProblem) {
        let count = nodes(of: shard).count
        guard shard.witnesses.count * 2 < count else {
            throw ClusterProblem(
                field: field + ".witnesses",
                text: "\(shard.witnesses.count) of \(count) replicas would have no keys: fewer than half may be witnesses")
        }
        guard let leader = shard.preferredLeader, shard.witnesses.contains(leader) else { return }
        throw ClusterProblem(field: field + ".leader", text: "a witness has no keys, and never leads: name another node")
    }

    /// Checks that a shard comes after the shard that it is split from. A `SCAN` visits the shards in key order, so it finds keys that move
    /// meanwhile only if they move to a later shard.
    private func validateSource(of shard: ShardDescription, _ field: String) throws(ClusterProblem) {
        guard let id = shard.source else { return }
        guard !shard.isAdded else { throw ClusterProblem(field: "added", text: "\(shard.name) has from:, so it can't be listed here") }
        guard let source = history[id], history.precedes(source, shard) else {
            throw ClusterProblem(
                field: field + ".from", text: "name the shard that has had these keys: one whose keys come before '\(shard.keys.text)'")
        }
    }

    /// Checks that no two shards' ranges overlap. They are sorted, so it is enough to compare neighbours.
    private func validateRanges() throws(ClusterProblem) {
        for (former, latter) in zip(owners, owners.dropFirst()) where former.keys.overlaps(latter.keys) {
            throw ClusterProblem(
                field: "shards.\(latter.name).keys",
                text: "'\(latter.keys.text)' overlaps '\(former.keys.text)' of \(former.name); a key may belong to one shard only")
        }
    }

    /// Checks a name's length and characters. Only plain ones are allowed, since shard names become directory names.
    private static func validate(name: String, field: String) throws(ClusterProblem) {
        let isPlain = name.unicodeScalars.allSatisfy { scalar in
            switch scalar {
            case "a"..."z", "A"..."Z", "0"..."9", "-", "_": true
            default: false
            }
        }
        guard isPlain, let first = name.first, first != "-", name.utf8.count <= nameLengthMax else {
            throw ClusterProblem(
                field: field,
                text: "a name is 1 to \(nameLengthMax) letters, digits, '-' and '_', and does not start with '-'")
        }
    }
}
