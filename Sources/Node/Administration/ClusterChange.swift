import Foundation
import RESP
import Sharding

/// `decree apply`: writes the cluster file into the map, splits shards, and brings their replicas to the nodes that the file names, while the cluster serves.
package struct ClusterChange {
    private let cluster: ClusterDescription
    private let path: String
    private let access: NodeAccess
    private let map: MapChange
    private let waitSeconds: Int
    private let say: (String) -> Void
    /// What was last said of each shard.
    private var said: [String: String] = [:]
    /// What held a shard up when it was last looked at. Most of it passes at once, and is not worth a line.
    private var obstacles: [String: String] = [:]

    /// When the number of a shard's copied keys was last said.
    private var countedAt: [String: Int] = [:]
    private static let secondsBetweenCounts = 5

    /// Each move copies a whole table, and every node has other work to do.
    private static let movesMax = 4
    private static let interval: UInt32 = 300_000
    /// A node that removes a replica first lets its clients' commands finish.
    private static let removingSeconds = 30

    /// `access` needs no endpoint: the cluster file names the nodes. `waitSeconds` says how long a move may stand still. With `epoch`,
    /// the map has to be at that one.
    package init(configurationPath: String, access: NodeAccess, epoch: Int?, waitSeconds: Int, say: @escaping (String) -> Void)
        throws(ExitFailure)
    {
        let file = try ParsedFile(path: configurationPath)
        cluster = file.cluster
        path = configurationPath
        self.access = access
        map = try MapChange(file, path: configurationPath, access: access, waitSeconds: waitSeconds)
        if let epoch, epoch != map.former.epoch, map.former.rows != file.rows { throw MapFollower.overtaken }
        self.waitSeconds = waitSeconds
        self.say = say
    }

    /// Says what is going to happen. Returns false if there is nothing to do.
    package func showPlan() throws(ExitFailure) -> Bool {
        let status = map.status().withMap
        try check(status)
        // New nodes can join only once the map has them.
        if let obstacle = missingMajority(status, among: map.running) { throw .unavailable(obstacle) }
        // A shard that no node knows yet begins where it is wanted.
        let known = Set(map.running.shards.map(\.name))
        let moves = moves(status).filter { known.contains($0.shard) || !$0.present.isEmpty }
        let leaders = leaderMoves(status).map { "\($0.shard): \($0.line)" }
        let lines = map.plan + keyMoves(status).map(\.description) + moves.map(\.description) + leaders + warnings(status)
        for line in lines { say(line) }
        if lines.isEmpty { say("every shard is where \(path) wants it: there is nothing to do") }
        return !lines.isEmpty
    }

    /// Returns once every shard is where it should be.
    package mutating func run() throws(ExitFailure) {
        try moveMapFromRemovedNodes()
        try map.run(say: say)
        try map.wait { missingMajority(map.status(), among: cluster) }
        var deadline = time(nil) + waitSeconds
        while true {
            let status = map.status().withMap
            guard status.newestMap?.epoch ?? 0 <= map.next.epoch else { throw MapFollower.overtaken }
            addFirstReplicas(status)
            let keyMoves = keyMoves(status)
            // A shard whose keys move stays where it is until then.
            let splitting = Set(keyMoves.flatMap { [$0.shard, $0.source] })
            let moves = moves(status).filter { !splitting.contains($0.shard) }
            let busy = splitting.union(moves.map(\.shard))
            let leaders = leaderMoves(status).filter { !busy.contains($0.shard) }
            if busy.isEmpty, leaders.isEmpty {
                try map.finish()
                return say("every shard is where \(path) wants it")
            }
            // Moves that have begun come first.
            let begun = moves.filter { said[$0.shard] != nil }
            let current = (begun + moves.filter { said[$0.shard] == nil }).prefix(Self.movesMax)
            let before = said
            for move in keyMoves.prefix(Self.movesMax) { perform(move, status) }
            for move in current { perform(move, status) }
            for (shard, line) in leaders where said.updateValue(line, forKey: shard) != line { say("\(shard): \(line)") }
            if said != before { deadline = time(nil) + waitSeconds }
            guard time(nil) < deadline else {
                let names = (keyMoves.map(\.shard) + current.map(\.shard) + leaders.map(\.shard)).joined(separator: ", ")
                throw .unavailable("nothing has moved for \(waitSeconds) s: \(names); look with decree status, and run this again")
            }
            usleep(Self.interval)
        }
    }

    private func keyMoves(_ status: ClusterStatus) -> [KeyMove] { cluster.shards.compactMap { KeyMove($0, of: cluster, status) } }

    private func moves(_ status: ClusterStatus) -> [ReplicaMove] {
        ([mapGroup(among: cluster.nodes, status)] + cluster.shards).map { ReplicaMove($0, of: cluster, status) }.filter {
            !$0.steps.isEmpty
        }
    }

    /// The map does not wait for a node that is away.
    private func mapGroup(among nodes: [NodeDescription], _ status: ClusterStatus) -> ShardDescription {
        let voters = status.mapVoters
        return ClusterDescription.map(among: nodes.filter { status.answers($0.name) || voters.contains($0.name) })
    }

    /// Leaders hand over by themselves, to a node that runs and keeps up.
    private func leaderMoves(_ status: ClusterStatus) -> [(shard: String, line: String)] {
        cluster.shards.compactMap { shard in
            guard let wanted = shard.preferredLeader.flatMap({ cluster.node($0)?.name }), status.answers(wanted),
                let leader = status.leader(of: shard.name), leader != wanted
            else { return nil }
            return (shard.name, "leadership goes from \(leader) to \(wanted)")
        }
    }

    private func warnings(_ status: ClusterStatus) -> [String] {
        let silent = cluster.nodes.map(\.name).filter { !status.answers($0) }.joined(separator: ", ")
        guard cluster.shards.count > map.running.shards.count, !silent.isEmpty else { return [] }
        return ["new shards wait for \(silent); until then commands for all keys, like SCAN, fail"]
    }

    private var removed: [String] { map.running.nodes.map(\.name).filter { cluster.node(named: $0) == nil } }

    // MARK: Before anything is changed

    private func check(_ status: ClusterStatus) throws(ExitFailure) {
        if !removed.isEmpty { try checkRemovals(ClusterStatus.gather(map.running, access)) }
        for shard in cluster.shards {
            try check(shard, status)
            try checkSource(of: shard, status)
        }
    }

    private func checkRemovals(_ status: ClusterStatus) throws(ExitFailure) {
        let removed = removed
        for shard in map.running.shards {
            let replicas = status.nodes.compactMap { status.replica(of: shard.name, on: $0.name) }.filter(\.hasReplica)
            let voters = replicas.max { $0.configuration < $1.configuration }?.voters
            let placed = map.running.nodes(of: shard).compactMap { map.running.node($0)?.name }
            guard let node = (voters ?? placed).first(where: removed.contains) else { continue }
            throw .configuration("\(node) still has a replica of \(shard.name): keep the node in \(path) until decree apply has moved that")
        }
    }

    /// A shard can pass on only keys that it has, and a split can't be taken back.
    private func checkSource(of shard: ShardDescription, _ status: ClusterStatus) throws(ExitFailure) {
        guard !map.running.shards.contains(where: { $0.id == shard.id }),
            let source = cluster.shards.first(where: { $0.id == shard.source }),
            let move = KeyMove(source, of: cluster, status)
        else { return }
        throw .configuration("\(source.name) has yet to get its keys from \(move.source): finish that split before you add \(shard.name)")
    }

    private func check(_ shard: ShardDescription, _ status: ClusterStatus) throws(ExitFailure) {
        let move = ReplicaMove(shard, of: cluster, status)
        guard Set(move.present) != Set(move.wanted), !move.present.isEmpty else { return }
        func datacenters(_ names: [String]) -> Set<String> { Set(names.compactMap { cluster.node(named: $0)?.datacenter }) }
        if let only = datacenters(move.wanted).first, datacenters(move.wanted).count == 1, datacenters(move.present).count > 1 {
            throw .configuration(
                "\(shard.name) would have all its replicas in \(only), and be lost with it: name nodes of several datacenters in \(path)")
        }
    }

    /// Only the nodes of `known` have to answer.
    private func missingMajority(_ status: ClusterStatus, among known: ClusterDescription) -> String? {
        for move in moves(status) where Set(move.present) != Set(move.wanted) && !move.present.isEmpty {
            let silent = move.wanted.filter { !status.answers($0) && known.node(named: $0) != nil }
            guard silent.count * 2 >= move.wanted.count else { continue }
            return "\(move.shard) would lose its majority: \(silent.joined(separator: ", ")) do not answer; start them, and run this again"
        }
        return nil
    }

    // MARK: Steps

    /// Nobody talks to a removed node, so the map has to leave it before.
    private mutating func moveMapFromRemovedNodes() throws(ExitFailure) {
        let (map, removed) = (map, removed)
        guard !removed.isEmpty else { return }
        try map.wait {
            let status = ClusterStatus.gather(map.running, access).withMap
            let move = ReplicaMove(
                mapGroup(among: map.running.nodes.filter { !removed.contains($0.name) }, status), of: map.running, status)
            guard !move.steps.isEmpty else { return nil }
            perform(move, status)
            return "the map has not left \(removed.joined(separator: ", ")): look with decree status, and run this again"
        }
    }

    /// A new shard waits for all of its first members. Some may have been named only after they had learnt of the shard.
    private func addFirstReplicas(_ status: ClusterStatus) {
        for shard in cluster.shards where shard.source != nil && status.leader(of: shard.name) == nil {
            for node in cluster.nodes(of: shard).compactMap({ cluster.node($0) })
            where status.replica(of: shard.name, on: node.name)?.hasReplica == false {
                _ = ask(node.name, ["REPLICA", shard.witnesses.contains(node.id) ? "WITNESS" : "ADD", shard.name], status)
            }
        }
    }

    private mutating func perform(_ move: KeyMove, _ status: ClusterStatus) {
        var line = "\(move.source) has no leader at the moment"
        let awaited = Set(status.nodes.flatMap { status.replica(of: move.shard, on: $0.name)?.waitingFor ?? [] }).filter {
            !status.answers($0)
        }
        if !awaited.isEmpty, status.leader(of: move.shard) == nil {
            line = "waits for \(awaited.sorted().joined(separator: ", ")): a new shard begins once all nodes answer"
        } else if let leader = move.leader {
            do throws(QueryError) {
                let reply = try status.ask(leader, ["SPLIT", move.shard], access)
                line = reply == .ok ? "has its keys" : reply.text ?? "\(reply)"
            } catch {
                line = "\(leader): \(error)"
            }
        }
        guard said.updateValue(line, forKey: move.shard) != line else { return }
        // The number of keys grows all the time.
        let isCount = line.first?.isNumber ?? false
        if isCount, time(nil) < countedAt[move.shard, default: 0] + Self.secondsBetweenCounts { return }
        if isCount { countedAt[move.shard] = time(nil) }
        say("\(move.shard): \(line)")
    }

    private mutating func perform(_ move: ReplicaMove, _ status: ClusterStatus) {
        var (line, obstacle) = ("", String?.none)
        for step in move.steps {
            switch step {
            case .addReplica(let node):
                line = ask(node, ["REPLICA", "ADD", move.shard], status) ?? "\(node) makes an empty replica"
            case .addWitness(let node):
                line = ask(node, ["REPLICA", "WITNESS", move.shard], status) ?? "\(node) makes a witness"
            case .removeReplica(let node):
                line = ask(node, ["REPLICA", "REMOVE", move.shard], seconds: Self.removingSeconds, status) ?? "\(node) removes its replica"
            case .setMembers(let leader):
                line = ask(leader, ["MEMBERS", move.shard] + move.next, status) ?? progress(of: move, status)
            case .wait(let text): obstacle = text
            }
        }
        defer { obstacles[move.shard] = obstacle }
        if let obstacle, line.isEmpty {
            guard obstacles[move.shard] == obstacle else { return }
            line = obstacle
        }
        if said.updateValue(line, forKey: move.shard) != line { say("\(move.shard): \(line)") }
    }

    private func progress(of move: ReplicaMove, _ status: ClusterStatus) -> String {
        let learners = move.wanted.filter { name in
            status.leader(of: move.shard).flatMap { status.replica(of: move.shard, on: $0) }?.members?.contains {
                $0.node == name && !$0.isVoter
            }
                ?? false
        }
        guard !learners.isEmpty else { return "its members become \(move.next.joined(separator: ", "))" }
        let parts = learners.map { name in
            let fetching = status.replica(of: move.shard, on: name)?.fetching
            let share = fetching.flatMap { $0.byteCount > 0 ? " \(100 * $0.storedBytes / $0.byteCount) %" : nil }
            return name + (share ?? "")
        }
        return "copies to \(parts.joined(separator: ", "))"
    }

    /// Sends one of Decree's own commands. Returns why it was not carried out; nil if it was.
    private func ask(_ node: String, _ words: [String], seconds: Int = 5, _ status: ClusterStatus) -> String? {
        do throws(QueryError) {
            _ = try status.ask(node, words, access, seconds: seconds)
            return nil
        } catch {
            return "\(node): \(error)"
        }
    }

}
