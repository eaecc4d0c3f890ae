package import DecreeClient
package import DecreeRESP
package import DecreeSharding
package import DecreeStatus

/// The shards that the cluster file marks as removed, but that the nodes still run. The map may drop a shard only once it has no keys.
package struct ShardRemovals {
    private let running: ClusterDescription
    /// Whether `running` comes from one node's file, because no change has been written into the map yet.
    private let isFromNodeFile: Bool
    private let shards: [ShardDescription]
    /// The merged shards that the running configuration already marks as removed.
    private let alreadyRemovedShards: [ShardDescription]

    package init(from running: ClusterDescription, isFromNodeFile: Bool = false, to next: ClusterDescription) {
        self.running = running
        self.isFromNodeFile = isFromNodeFile
        alreadyRemovedShards = running.removedShards.filter { !$0.isSplitCancelled }
        shards = next.removedShards.filter { shard in !running.removedShards.contains { $0.id == shard.id } }
    }

    var plan: [String] {
        shards.map {
            "\($0.name): " + ($0.isSplitCancelled ? "its split is called off, and its replicas are deleted" : "its replicas are deleted")
        }
    }

    /// Why one of the merged shards can't be removed yet. Nil if all of them can be removed.
    package func blocker(_ status: ClusterStatus) -> String? {
        // Check these shards too: `running` may come from an edited file, on a node that has no replica of the shard.
        for shard in alreadyRemovedShards {
            guard let move = KeyMove(merging: shard, of: running, status) else { continue }
            // If the shard has no leader and the map has removed it, its remaining replicas are only leftovers, so skip it.
            guard move.leader != nil || isFromNodeFile && status.voters(of: shard.name) != nil else { continue }
            return "\(shard.name) still runs, and does not say that it is merged: take its removed: out of the nodes' files"
        }
        let advice = "run decree apply without its removed: first"
        for shard in shards where !shard.isSplitCancelled && runningShardWithSameTarget(shard) == nil {
            return "\(shard.name) has not been merged yet: \(advice)"
        }
        return movesBlockingRemoval(status).first.map { "keys have yet to move from \($0.source) to \($0.receiver): \(advice)" }
    }

    /// Returns, for each merged shard, the first unfinished split or merge that must end before the shard can be removed.
    func movesBlockingRemoval(_ status: ClusterStatus) -> [KeyMove] {
        shards.filter { !$0.isSplitCancelled }.compactMap(runningShardWithSameTarget).compactMap { known in
            let receivers = [known] + running.history.receivers(of: known)
            let splits = receivers.compactMap { KeyMove(splitOff: $0, of: running, status) }
            return splits.first ?? KeyMove(merging: known, of: running, status)
        }
    }

    /// The running cluster's description of the shard. Nil unless it has the same merge target.
    private func runningShardWithSameTarget(_ shard: ShardDescription) -> ShardDescription? {
        running.shards.first { $0.id == shard.id && $0.target == shard.target }
    }

    /// Why a merged shard can't be deleted yet, or nil. This lasts only seconds, unless a shard that it shared a transaction with is down.
    package func waitReason(_ status: ClusterStatus) -> String? {
        for name in shards.filter({ !$0.isSplitCancelled }).map(\.name) {
            let moves = status.leader(of: name).flatMap { status.replica(of: name, on: $0)?.keyMoves } ?? []
            guard !moves.contains(where: { $0.isMerge == true && $0.isOver && $0.hasParts != true }) else { continue }
            return "\(name) has no leader, or remembers a transaction that another shard has yet to apply: check decree status"
        }
        return nil
    }

    /// Asks the sources of cancelled splits to keep their keys. Returns the first refusal, or nil once all have agreed.
    package func cancelSplits(_ status: ClusterStatus, ask: (String, [String], Int) -> Result<Reply, QueryError>) -> (
        shard: String, error: QueryError
    )? {
        // Skip a split if the split that creates its source shard is cancelled too. That source never gets keys to pass on.
        for shard in shards where shard.isSplitCancelled && running.history[shard.id] != nil {
            guard let source = shard.source.flatMap({ running.history[$0] }),
                !shards.contains(where: { $0.id == source.id && $0.isSplitCancelled })
            else { continue }
            guard !source.isRemoved else {
                return (shard.name, QueryError("it has its keys already: merge it instead", .answer(.err)))
            }
            guard let leader = status.leader(of: source.name) else { return (shard.name, QueryError("\(source.name) has no leader")) }
            if case .failure(let error) = ask(leader, ["CALLOFF", shard.name], Self.timeoutSeconds) { return (shard.name, error) }
        }
        return nil
    }

    private static let timeoutSeconds: Int = 10
}
