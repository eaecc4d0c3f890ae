package import DecreeClient
package import DecreeRESP
package import DecreeSharding
package import DecreeStatus

/// The second part of `decree apply`: splits and merges shards and moves replicas, in rounds. Each round uses a fresh status. It uses no
/// socket and no clock, so the simulator can run it too.
package struct ShardChanges {
    /// Sends a `DECREE` command to a node, with a timeout.
    package typealias SendCommand = (_ node: String, _ arguments: [String], _ seconds: Int) -> Result<Reply, QueryError>

    package struct Round {
        /// The names of the shards that this round worked on.
        package let shards: [String]
        /// Whether any of those shards made progress in this round.
        package let hasProgress: Bool
    }

    private let cluster: ClusterDescription
    private var progress: ProgressLines
    /// Why each shard was blocked in the last round. Most causes are transient, so only one that repeats is printed.
    private var blockReasonByShard: [String: String] = [:]
    /// For each shard, the second at which its number of copied keys was last printed.
    private var keyCountPrintedAt: [String: Int] = [:]
    /// The `[shard, node]` pairs for which the node is known to have deleted its replica of a removed shard.
    private var deletedReplicas: Set<[String]> = []

    private static let secondsBetweenCounts: Int = 5
    /// The most concurrent moves. Each copies a whole table, and every node has other work to do.
    private static let concurrentMovesMax: Int = 4
    private static let timeoutSeconds: Int = 5
    /// The timeout for removing a replica. The node first lets its clients' commands finish.
    private static let removalTimeoutSeconds: Int = 30

    package init(to cluster: ClusterDescription, output: @escaping (String) -> Void) {
        self.cluster = cluster
        progress = ProgressLines(output: output)
    }

    /// Takes the next steps. Nil if every shard is where it should be. The status has to include the map (`includingMapAsShard`).
    package mutating func advance(_ status: ClusterStatus, at second: Int, ask: SendCommand) -> Round? {
        addFirstReplicas(status, ask)
        let keyMoves = keyMoves(status)
        // Don't move the replicas of a shard that is being split or merged.
        let splitting = Set(keyMoves.flatMap { [$0.receiver, $0.source] })
        let moves = moves(status).filter { !splitting.contains($0.shard) }
        let busy = splitting.union(moves.map(\.shard))
        let leaders = pendingHandovers(status).filter { !busy.contains($0.shard) }
        let removals = deleteRemovedShards(status, ask)
        if busy.isEmpty, leaders.isEmpty, removals.isEmpty { return nil }
        // Moves that have begun come first.
        let begun = moves.filter { progress.lines[$0.shard] != nil }
        let current = (begun + moves.filter { progress.lines[$0.shard] == nil }).prefix(Self.concurrentMovesMax)
        let before = progress.lines
        for move in keyMoves.prefix(Self.concurrentMovesMax) { perform(move, status, at: second, ask) }
        for move in current { perform(move, status, ask) }
        for (shard, line) in leaders { progress.report(line, of: shard) }
        return Round(
            shards: keyMoves.map(\.shard) + current.map(\.shard) + leaders.map(\.shard) + removals, hasProgress: progress.lines != before)
    }

    /// Takes the next steps to move the map's replicas off the nodes in `removed`. Returns false if no steps are left.
    mutating func moveMap(of running: ClusterDescription, awayFrom removed: [String], _ status: ClusterStatus, ask: SendCommand) -> Bool {
        let move = ReplicaMove(wantedMapGroup(among: running.nodes.filter { !removed.contains($0.name) }, status), of: running, status)
        guard !move.steps.isEmpty else { return false }
        perform(move, status, ask)
        return true
    }

    // MARK: What is left to do

    /// Returns the pending splits and merges, in an order in which they can finish: a shard receives its own keys before merged ones.
    package func keyMoves(_ status: ClusterStatus) -> [KeyMove] {
        let splits = cluster.shards.compactMap { KeyMove(splitOff: $0, of: cluster, status) }
        let merges = cluster.shards.compactMap { KeyMove(merging: $0, of: cluster, status) }
        let ordinals = Dictionary(uniqueKeysWithValues: zip(cluster.shards.map(\.name), cluster.shards.indices))
        func rank(_ move: KeyMove) -> (Int, Int) { (ordinals[move.receiver] ?? 0, move.isMerge ? -(ordinals[move.source] ?? 0) : .min) }
        return (splits + merges).sorted { rank($0) < rank($1) }
    }

    package func moves(_ status: ClusterStatus) -> [ReplicaMove] {
        ([wantedMapGroup(among: cluster.nodes, status)] + cluster.shards).map { ReplicaMove($0, of: cluster, status) }.filter {
            !$0.steps.isEmpty
        }
    }

    /// Returns where the map's replicas should be. Unreachable nodes that are not voters yet are left out, so that nothing waits for them.
    private func wantedMapGroup(among nodes: [NodeDescription], _ status: ClusterStatus) -> ShardDescription {
        let voters = status.mapVoters
        return ClusterDescription.map(among: nodes.filter { status.hasAnswered($0.name) || voters.contains($0.name) })
    }

    private static let handoverDelaySecondsMax = 5

    /// Returns the leadership handovers to wait for. A leader hands over by itself to a preferred node that is running and caught up,
    /// unless that node's disk is slow, or the leader is backing off from it.
    func pendingHandovers(_ status: ClusterStatus) -> [(shard: String, line: String)] {
        cluster.shards.compactMap { shard in
            guard let wanted = shard.preferredLeader.flatMap({ cluster.node($0)?.name }), status.hasAnswered(wanted),
                let leader = status.leader(of: shard.name), leader != wanted,
                status.replica(of: shard.name, on: wanted)?.hasSlowDisk != true,
                status.replica(of: shard.name, on: leader)?.handoverDelaySeconds ?? 0 <= Self.handoverDelaySecondsMax
            else { return nil }
            return (shard.name, "leadership goes from \(leader) to \(wanted)")
        }
    }

    // MARK: Steps

    /// Asks the nodes to delete their replicas of removed shards. Returns the shards that a reachable node may still have.
    mutating func deleteRemovedShards(_ status: ClusterStatus, _ ask: SendCommand) -> [String] {
        cluster.removedShards.map(\.name).filter { shard in
            var isLeft = false
            for node in cluster.nodes.map(\.name) where status.hasAnswered(node) && !deletedReplicas.contains([shard, node]) {
                // A node that still lists the shard has not adopted the new map yet.
                if status.replica(of: shard, on: node) == nil,
                    case .success = ask(node, ["REPLICA", "REMOVE", shard], Self.removalTimeoutSeconds)
                {
                    deletedReplicas.insert([shard, node])
                } else {
                    isLeft = true
                }
            }
            return isLeft
        }
    }

    /// Creates the missing replicas of new shards, which can't start until all their first members exist. A node lacks its replica if it
    /// learned of the shard before it was assigned to it.
    private func addFirstReplicas(_ status: ClusterStatus, _ ask: SendCommand) {
        for shard in cluster.shards where (shard.source != nil || shard.isAdded) && status.leader(of: shard.name) == nil {
            for node in cluster.nodes(of: shard).compactMap({ cluster.node($0) })
            where status.replica(of: shard.name, on: node.name)?.hasReplica == false {
                _ = ask(node.name, ["REPLICA", shard.witnesses.contains(node.id) ? "WITNESS" : "ADD", shard.name], Self.timeoutSeconds)
            }
        }
    }

    private mutating func perform(_ move: KeyMove, _ status: ClusterStatus, at second: Int, _ ask: SendCommand) {
        var line = "\(move.source) has no leader at the moment"
        let awaited = Set(status.nodes.flatMap { status.replica(of: move.receiver, on: $0.name)?.waitingFor ?? [] }).filter {
            !status.hasAnswered($0)
        }
        if !awaited.isEmpty, status.leader(of: move.receiver) == nil {
            line = "waits for \(awaited.sorted().joined(separator: ", ")): a new shard begins once all nodes answer"
        } else if move.isMerge, !move.isReported, let blocker = status.clockMergeBlocker(toMerging: move.source, into: move.receiver) {
            line = blocker
        } else if let leader = move.leader {
            switch ask(leader, [move.isMerge ? "MERGE" : "SPLIT", move.shard], Self.timeoutSeconds) {
            case .success(let reply):
                line = reply == .ok ? (move.isMerge ? "is merged into \(move.receiver)" : "has its keys") : reply.text ?? "\(reply)"
            case .failure(let error): line = error.waitingMessage(for: leader)
            }
        }
        guard progress.lines.updateValue(line, forKey: move.description) != line else { return }
        // The count of copied keys changes constantly, so print it only every few seconds.
        let isCount = line.first?.isNumber ?? false
        if isCount, second < keyCountPrintedAt[move.shard, default: 0] + Self.secondsBetweenCounts { return }
        if isCount { keyCountPrintedAt[move.shard] = second }
        progress.output("\(move.shard): \(line)")
    }

    private mutating func perform(_ move: ReplicaMove, _ status: ClusterStatus, _ ask: SendCommand) {
        var line = ""
        var blocker = String?.none
        var failure: (node: String, error: QueryError)?
        func send(_ arguments: [String], to node: String, seconds: Int = Self.timeoutSeconds, _ text: String) {
            line = text
            failure = if case .failure(let error) = ask(node, arguments, seconds) { (node, error) } else { nil }
        }
        for step in move.steps {
            switch step {
            case .addReplica(let node): send(["REPLICA", "ADD", move.shard], to: node, "\(node) makes an empty replica")
            case .addWitness(let node): send(["REPLICA", "WITNESS", move.shard], to: node, "\(node) makes a witness")
            case .removeReplica(let node):
                send(["REPLICA", "REMOVE", move.shard], to: node, seconds: Self.removalTimeoutSeconds, "\(node) removes its replica")
            case .setMembers(let leader): send(["MEMBERS", move.shard] + move.next, to: leader, progressText(of: move, status))
            case .wait(let text): blocker = text
            }
        }
        defer { blockReasonByShard[move.shard] = blocker }
        if let failure { return progress.report(failure.error, from: failure.node, of: move.shard) }
        if let blocker, line.isEmpty {
            guard blockReasonByShard[move.shard] == blocker else { return }
            line = blocker
        }
        progress.report(line, of: move.shard)
    }

    private func progressText(of move: ReplicaMove, _ status: ClusterStatus) -> String {
        let members = status.leader(of: move.shard).flatMap { status.replica(of: move.shard, on: $0) }?.members ?? []
        let learners = move.wanted.filter { name in members.contains { $0.node == name && !$0.isVoter } }
        guard !learners.isEmpty else { return "its members become \(move.next.joined(separator: ", "))" }
        let parts = learners.map { name in
            let fetching = status.replica(of: move.shard, on: name)?.fetching
            let share = fetching.flatMap { $0.byteCount > 0 ? " \(100 * $0.storedBytes / $0.byteCount) %" : nil }
            return name + (share ?? "")
        }
        return "copies to \(parts.joined(separator: ", "))"
    }
}
