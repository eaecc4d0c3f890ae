package import DecreeClient
package import DecreeRESP
package import DecreeSharding
package import DecreeStatus

/// The shards that a cluster file marks as removed, but the running nodes still have. The map may drop one only once it can have no keys.
package struct ShardRemovals {
    private let running: ClusterDescription
    /// Whether `running` comes from one node's file, because no change has been written into the map yet.
    private let isFromNodeFile: Bool
    private let shards: [ShardDescription]
    /// Merged shards that `running` has removed already.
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

    /// Why a merged shard can't be removed yet. Nil if all can.
    package func blocker(_ status: ClusterStatus) -> String? {
        // `running` may be the edited file of a node that has no replica of the shard.
        for shard in alreadyRemovedShards {
            guard let move = KeyMove(merging: shard, of: running, status) else { continue }
            // Without a leader, a replica is a leftover only if the map has removed it.
            guard move.leader != nil || isFromNodeFile && status.voters(of: shard.name) != nil else { continue }
            return "\(shard.name) still runs, and does not say that it is merged: take its removed: out of the nodes' files"
        }
        let advice = "run decree apply without its removed: first"
        for shard in shards where !shard.isSplitCancelled && runningShardWithSameTarget(shard) == nil {
            return "\(shard.name) has not been merged yet: \(advice)"
        }
        return awaitedMoves(status).first.map { "keys have yet to move from \($0.source) to \($0.receiver): \(advice)" }
    }

    /// For each merged shard, the first move that has to end before its removal.
    func awaitedMoves(_ status: ClusterStatus) -> [KeyMove] {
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

    /// Why a merged shard can't be deleted yet, or nil. The wait takes seconds, unless another shard in one of its transactions is down.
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
        // Skip a split whose source is cancelled too: a shard that never gets its keys passes none on.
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
