import DecreePaxos

/// Validates the merged and removed shards of a cluster file, and changes to them.
struct MergeRules {
    private let cluster: ClusterDescription
    private let history: ShardHistory
    private let shardsByID: [ShardID: ShardDescription]

    init(_ cluster: ClusterDescription) {
        (self.cluster, history) = (cluster, cluster.history)
        shardsByID = Dictionary((cluster.shards + cluster.removedShards).map { ($0.id, $0) }) { $1 }
    }

    /// Validates each shard's `into:` and `removed:`. The order of the shards is meaningless until this check has passed.
    func validateMergeFields() throws(ClusterProblem) { for shard in cluster.shards + cluster.removedShards { try validate(shard) } }

    func validateRanges() throws(ClusterProblem) {
        guard history.hasMerges else { return }
        let stretches = history.stretches
        for shard in history.shards {
            // Check that the shard's range in the cluster file is exactly what it owns after all splits and merges. For a shard that is
            // merged into another, the range must be the keys that it passes on.
            let own: [KeyRange] = stretches.filter { stretch in
                guard let index = stretch.holders.firstIndex(of: shard.id) else { return false }
                guard let next = stretch.holders.dropFirst(index + 1).first.flatMap({ history[$0] }) else { return true }
                return next.id == shard.target && stretch.keys.lower.lexicographicallyPrecedes(history.firstKey(of: next))
            }.map(\.keys)
            let isWhole = zip(own, own.dropFirst()).allSatisfy { $0.upper == $1.lower }
            guard !isWhole || own.first?.lower != shard.keys.lower || own.last?.upper != shard.keys.upper else { continue }
            throw ClusterProblem(
                field: "shards.\(shard.name).keys",
                text: "from: and into: do not give it the keys '\(shard.keys.text)': a merged shard keeps its range in the file, "
                    + "and the next shard's range grows by exactly that")
        }
    }

    private func validate(_ shard: ShardDescription) throws(ClusterProblem) {
        let field = "shards.\(shard.name)"
        if shard.isSplitCancelled, shard.source == nil {
            throw ClusterProblem(field: field + ".removed", text: "its keys would be lost: merge it first, with into:")
        }
        guard let id = shard.target else { return }
        guard let target = history[id], id != shard.id else {
            throw ClusterProblem(field: field + ".into", text: "name the shard whose keys come next after '\(shard.keys.text)'")
        }
        guard let upper = shard.keys.upper, !history.initialRange(of: target).ends(before: upper) else {
            throw ClusterProblem(
                field: field + ".into",
                text: "keys only move to the next shard, where a SCAN comes later: write into: \(shard.name) for \(target.name) instead")
        }
        guard target.isRemoved, !shard.isRemoved else { return }
        throw ClusterProblem(field: "shards.\(target.name).removed", text: "\(shard.name) is merged into it: remove that one too")
    }

    /// Why nodes that run with this cluster file can't switch to `next`, or nil if they can. `next` may be several changes ahead.
    func blocker(to next: MergeRules) -> String? {
        for shard in cluster.shards + cluster.removedShards {
            let keeping = "keep its line as DECREE CONFIG shows it"
            guard let line = next.shardsByID[shard.id], line.source == shard.source else {
                return "it no longer records where the keys of \(shard.name) have been: \(keeping)"
            }
            if shard.isRemoved, !line.isRemoved || line.target != shard.target { return "it brings \(shard.name) back: \(keeping)" }
            if shard.target != nil, line.target != shard.target || !line.keys.hasSameKeys(as: shard.keys) {
                return "it undoes the merge of \(shard.name): \(keeping), and split the merged shard instead"
            }
            guard !line.isSplitCancelled, !next.history.initialRange(of: line).hasSameKeys(as: history.initialRange(of: shard)) else {
                continue
            }
            return
                "it gives \(shard.name) other keys than splits and merges can: a new shard names after from: the one that has its keys now"
        }
        return nil
    }
}

extension KeyRange {
    fileprivate func hasSameKeys(as other: KeyRange) -> Bool { lower == other.lower && upper == other.upper }
}
