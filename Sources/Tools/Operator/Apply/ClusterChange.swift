package import DecreeClient
package import DecreeClusterFile
import DecreeProcesses
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// `decree apply`: writes the cluster file into the map, splits and merges shards, and moves their replicas to the nodes that the file
/// names, while the cluster serves.
package struct ClusterChange {
    private let cluster: ClusterDescription
    private let path: String
    private let access: NodeAccess
    let map: MapChange
    private let waitSeconds: Int
    private var shardChanges: ShardChanges

    private static let pollMilliseconds: UInt32 = 300
    private static let electionSecondsMax: Int = 10

    /// `access` needs an endpoint only if no node listens yet at the address that the file gives it. `waitSeconds` is the timeout for a
    /// move that makes no progress. If `epoch` is set, the map must be at that epoch.
    package init(configurationPath: String, access: NodeAccess, epoch: Int?, waitSeconds: Int) throws(ExitFailure) {
        try self.init(
            try ParsedFile(path: configurationPath), path: configurationPath, access: access, epoch: epoch, waitSeconds: waitSeconds)
    }

    init(_ file: ParsedFile, path: String, access: NodeAccess, epoch: Int?, waitSeconds: Int) throws(ExitFailure) {
        self.path = path
        self.access = access
        map = try MapChange(file, path: path, access: access, waitSeconds: waitSeconds)
        cluster = map.file.cluster
        if let epoch, epoch != map.former.epoch, map.former.rows != map.file.rows { throw ClusterMap.conflict }
        self.waitSeconds = waitSeconds
        shardChanges = ShardChanges(to: cluster, output: printNow)
    }

    /// Prints the plan. Returns false if there is nothing to do.
    package func showPlan() throws(ExitFailure) -> Bool {
        let status = try statusAfterElections()
        try checkPlan(status)
        // New nodes can join only once the map has them.
        if let blocker = majorityLossReason(status, among: map.running) { throw .unavailable(blocker) }
        // Leave out new shards, which are created directly on their target nodes.
        let known = Set(map.running.shards.map(\.name))
        let moves = shardChanges.moves(status).filter { known.contains($0.shard) || !$0.currentMembers.isEmpty }
        let leaders = shardChanges.pendingHandovers(status).map { "\($0.shard): \($0.line)" }
        let lines =
            map.plan + removals.plan + shardChanges.keyMoves(status).map(\.description) + moves.map(\.description) + leaders
            + warnings(status)
        printNow("using \(status.title(access))")
        for line in lines + ClusterFindings.applyWarnings(of: cluster).map({ "warning: \($0)" }) { printNow(line) }
        if lines.isEmpty, let keys = status.unservedKeysMessage {
            throw .unavailable("\(keys), and no step can change that: see decree status")
        }
        if lines.isEmpty { printNow("every shard is where \(path) wants it: there is nothing to do") }
        return !lines.isEmpty
    }

    /// Carries out the plan, and returns once every shard is where it should be.
    package mutating func run() throws(ExitFailure) {
        try moveMapFromRemovedNodes()
        try map.wait {
            let status = map.status()
            return removals.waitReason(status) ?? BootstrapGate(from: map.running, to: cluster).waitReason(status)
        }
        try cancelSplits()
        try map.run()
        try map.wait { majorityLossReason(map.status(), among: cluster) }
        var deadline = Deadline(Double(waitSeconds))
        while true {
            let status = map.status().includingMapAsShard
            guard status.newestMap?.epoch ?? 0 <= map.next.epoch else { throw ClusterMap.conflict }
            guard let round = shardChanges.advance(status, at: time(nil), ask: commandSender(status)) else {
                try finishAddedShards()
                try map.finish()
                printNow("every shard is where \(path) wants it")
                for shard in cluster.shards where shard.target != nil {
                    printNow("\(shard.name) is empty: add removed: true to delete its replicas")
                }
                if let added = map.file.rows.values["settings/added"], added != map.former.rows.values["settings/added"] {
                    printNow("a node that joins later needs this line in its file: added: \(added)")
                }
                return
            }
            if round.hasProgress { deadline = Deadline(Double(waitSeconds)) }
            guard deadline.pause(milliseconds: Self.pollMilliseconds) else {
                let names = round.shards.joined(separator: ", ")
                throw .unavailable("nothing has moved for \(waitSeconds) s: \(names); check decree status, and run this again")
            }
        }
    }

    /// Asks all nodes to delete the files of removed shards. A node that was down may still have them, and its status does not show that.
    package mutating func deleteRemovedShards() throws(ExitFailure) {
        guard !cluster.removedShards.isEmpty else { return }
        let map = map
        try map.wait {
            let status = map.status()
            let left = shardChanges.deleteRemovedShards(status, commandSender(status))
            return left.isEmpty ? nil : "a node still has the files of \(NameList.text(left)): run this again"
        }
    }

    private func warnings(_ status: ClusterStatus) -> [String] {
        let unreachable = cluster.nodes.map(\.name).filter { !status.hasAnswered($0) }.joined(separator: ", ")
        guard cluster.shards.count > map.running.shards.count, !unreachable.isEmpty else { return [] }
        return ["new shards wait for \(unreachable); until then commands for all keys, like SCAN, fail"]
    }

    private var removals: ShardRemovals {
        ShardRemovals(from: map.running, isFromNodeFile: map.former.epoch <= ClusterMap.firstEpoch, to: cluster)
    }

    private var removedNodes: [String] { map.running.nodes.map(\.name).filter { cluster.node(named: $0) == nil } }

    // MARK: Before anything is changed

    /// Returns the cluster's status once pending elections have ended. A change may have to wait for an earlier split or merge, which only
    /// a leader reports. During an election, it would look as if it had not begun.
    private func statusAfterElections() throws(ExitFailure) -> ClusterStatus {
        let deadline = Deadline(Double(min(waitSeconds, Self.electionSecondsMax)))
        while true {
            let status = map.status().includingMapAsShard
            let awaited = removals.movesBlockingRemoval(status) + cluster.shards.compactMap { awaitedSplit(before: $0, status) }
            let unknown = awaited.filter { move in !move.isReported && map.running.shards.contains { $0.name == move.shard } }
            if unknown.isEmpty || !deadline.pause(milliseconds: Self.pollMilliseconds) {
                guard let move = unknown.first(where: { $0.leader == nil }) else { return status }
                throw .unavailable("\(move.source) has no leader to say that its keys have moved: check decree status")
            }
        }
    }

    private func checkPlan(_ status: ClusterStatus) throws(ExitFailure) {
        if !removedNodes.isEmpty { try checkRemovals(ClusterStatus.gather(map.running, access)) }
        if let blocker = removals.blocker(status) { throw .configuration(blocker) }
        for shard in cluster.shards {
            try checkReplicaMove(shard, status)
            guard let move = awaitedSplit(before: shard, status) else { continue }
            throw .configuration(
                "\(move.receiver) has yet to get its keys from \(move.source): finish that split before you add \(shard.name)")
        }
    }

    private func checkRemovals(_ status: ClusterStatus) throws(ExitFailure) {
        let removedNodes = removedNodes
        if let entry = access.routes.entry?.status.node, removedNodes.contains(entry),
            status.nodes.contains(where: { $0.name != entry && $0.via != nil })
        {
            throw .configuration("\(entry) relays this command, and exits once it is removed: name a node that stays with --endpoint")
        }
        for shard in map.running.shards {
            let placed = map.running.nodes(of: shard).compactMap { map.running.node($0)?.name }
            guard let node = (status.voters(of: shard.name) ?? placed).first(where: removedNodes.contains) else { continue }
            throw .configuration(
                "\(node) still has a replica of \(shard.name): keep the node in \(path) until decree balance --drain \(node) --apply has moved that"
            )
        }
    }

    /// Returns the unfinished split, if any, that creates the source of the new `shard`. The source must get its keys before it is split.
    private func awaitedSplit(before shard: ShardDescription, _ status: ClusterStatus) -> KeyMove? {
        guard !map.running.shards.contains(where: { $0.id == shard.id }) else { return nil }
        return cluster.shards.first { $0.id == shard.source }.flatMap { KeyMove(splitOff: $0, of: cluster, status) }
    }

    private func checkReplicaMove(_ shard: ShardDescription, _ status: ClusterStatus) throws(ExitFailure) {
        let move = ReplicaMove(shard, of: cluster, status)
        guard let members = formerMembers(in: move, status) else { return }
        let level = status.replicas(of: shard.name).compactMap(\.replica.featureLevel).max() ?? 1
        for node in status.nodes.compactMap(\.status) where move.wanted.contains(node.node) && node.supportedLevel < level {
            throw .configuration("\(shard.name) can't move to \(node.node), which runs decree \(node.version): upgrade that node first")
        }
        func datacenters(_ names: [String]) -> Set<String> { Set(names.compactMap { cluster.node(named: $0)?.datacenter }) }
        if let only = datacenters(move.wanted).first, datacenters(move.wanted).count == 1, datacenters(members).count > 1 {
            throw .configuration(
                "\(shard.name) would have all its replicas in \(only), and be lost with it: name nodes of several datacenters in \(path)")
        }
    }

    /// Returns the shard's members before `move`. Nil if it has none yet, or if they do not change. Without a leader, it returns the last
    /// known voters, so that the move is checked even during an election.
    private func formerMembers(in move: ReplicaMove, _ status: ClusterStatus) -> [String]? {
        let members = move.currentMembers.isEmpty ? status.voters(of: move.shard) ?? [] : move.currentMembers
        return members.isEmpty || Set(members) == Set(move.wanted) ? nil : members
    }

    /// Returns a message if a replica move would leave a shard without a reachable majority. Nodes not in `known` count as reachable.
    private func majorityLossReason(_ status: ClusterStatus, among known: ClusterDescription) -> String? {
        for move in shardChanges.moves(status) where formerMembers(in: move, status) != nil {
            let unreachable = move.wanted.filter { !status.hasAnswered($0) && known.node(named: $0) != nil }
            guard unreachable.count * 2 >= move.wanted.count else { continue }
            return
                "\(move.shard) would lose its majority: \(unreachable.joined(separator: ", ")) do not answer; start them, and run this again"
        }
        return nil
    }

    // MARK: Steps

    /// Moves the map's replicas off the nodes that are being removed. This must come first, since nodes stop talking to a removed node.
    private mutating func moveMapFromRemovedNodes() throws(ExitFailure) {
        let map = map
        let removedNodes = removedNodes
        guard !removedNodes.isEmpty else { return }
        try map.wait {
            let status = ClusterStatus.gather(map.running, access).includingMapAsShard
            guard shardChanges.moveMap(of: map.running, awayFrom: removedNodes, status, ask: commandSender(status)) else { return nil }
            return "the map has not left \(removedNodes.joined(separator: ", ")): check decree status, and run this again"
        }
    }

    /// Cancels the unfinished splits into shards that are being removed. This must precede writing the map, since nodes with the new map
    /// look for those keys only in the source shard.
    private func cancelSplits() throws(ExitFailure) {
        try map.wait { () throws(ExitFailure) in
            let status = map.status()
            guard let (shard, error) = removals.cancelSplits(status, ask: commandSender(status)) else { return nil }
            let text = "the split of \(shard) can't be called off: \(error.reason)"
            if error.code == .err { throw .configuration(text) }
            return text
        }
    }

    /// Copies the function libraries to the shards that were added for unowned keys, since those get none through a split.
    private func finishAddedShards() throws(ExitFailure) {
        for shard in cluster.owners where shard.isAdded {
            try map.wait {
                let status = map.status()
                guard let leader = status.leader(of: shard.name) else {
                    return "\(shard.name) has no leader: it begins once all nodes answer"
                }
                let reply = commandSender(status)(leader, ["LIBRARIES", shard.name], 15)
                let problem = "\(shard.name) lacks the function libraries"
                switch reply {
                case .success(let answer): return answer == .ok ? nil : "\(problem) (\(answer.text ?? "no answer")): run this again"
                case .failure(let error): return "\(problem) (\(error)): run this again"
                }
            }
        }
    }

    private func commandSender(_ status: ClusterStatus) -> ShardChanges.SendCommand {
        { [access] node, arguments, seconds in
            Result { () throws(QueryError) in try status.ask(node, arguments, access, seconds: seconds) }
        }
    }
}
