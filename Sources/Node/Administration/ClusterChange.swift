import Foundation
import RESP
import Sharding

/// `decree apply`: gives nodes the cluster file, splits shards, and brings their replicas to the nodes that the file names, while the cluster serves.
package struct ClusterChange {
    private let cluster: ClusterDescription
    private let path: String
    private let access: NodeAccess
    private let rollout: FileRollout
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

    /// `access` needs no endpoint: the cluster file names the nodes. `waitSeconds` says how long a move may stand still.
    package init(configurationPath: String, access: NodeAccess, waitSeconds: Int, say: @escaping (String) -> Void) throws(ExitFailure) {
        cluster = try ClusterFile.cluster(at: configurationPath)
        path = configurationPath
        self.access = access
        rollout = try FileRollout(path: configurationPath, cluster: cluster, access: access)
        self.waitSeconds = waitSeconds
        self.say = say
    }

    /// Says what is going to happen. Returns false if there is nothing to do.
    package func showPlan() throws(ExitFailure) -> Bool {
        let status = ClusterStatus.gather(cluster, access)
        try check(status)
        let restarted = rollout.restarted
        // New nodes can join only once the others have the file.
        if restarted.isEmpty {
            try checkMajorities(status)
        } else {
            say("\(restarted.joined(separator: ", ")): will start again with \(path), one after the other; their clients have to reconnect")
        }
        let keyMoves = keyMoves(status)
        // A shard that no node knows yet begins where it is wanted.
        let moves = moves(status).filter { restarted.isEmpty || !$0.present.isEmpty }
        for move in keyMoves { say(move.description) }
        for move in moves { say(move.description) }
        let isDone = restarted.isEmpty && keyMoves.isEmpty && moves.isEmpty
        if isDone { say("every shard is where \(path) wants it: there is nothing to do") }
        return !isDone
    }

    /// Returns once every shard is where it should be.
    package mutating func run() throws(ExitFailure) {
        try rollout.run(waitSeconds: waitSeconds, say: say)
        try checkMajorities(ClusterStatus.gather(cluster, access))
        var deadline = time(nil) + waitSeconds
        while true {
            let status = ClusterStatus.gather(cluster, access)
            let keyMoves = keyMoves(status)
            // A shard whose keys move stays where it is until then.
            let splitting = Set(keyMoves.flatMap { [$0.shard, $0.source] })
            let moves = moves(status).filter { !splitting.contains($0.shard) }
            if moves.isEmpty, keyMoves.isEmpty { return say("every shard is where \(path) wants it") }
            // Moves that have begun come first.
            let begun = moves.filter { said[$0.shard] != nil }
            let current = (begun + moves.filter { said[$0.shard] == nil }).prefix(Self.movesMax)
            let before = said
            for move in keyMoves.prefix(Self.movesMax) { perform(move) }
            for move in current { perform(move, status) }
            if said != before { deadline = time(nil) + waitSeconds }
            guard time(nil) < deadline else {
                let names = (keyMoves.map(\.shard) + current.map(\.shard)).joined(separator: ", ")
                throw .unavailable("nothing has moved for \(waitSeconds) s: \(names); look with decree status, and run this again")
            }
            usleep(Self.interval)
        }
    }

    private func keyMoves(_ status: ClusterStatus) -> [KeyMove] { cluster.shards.compactMap { KeyMove($0, of: cluster, status) } }

    private func moves(_ status: ClusterStatus) -> [ReplicaMove] {
        cluster.shards.map { ReplicaMove($0, of: cluster, status) }.filter { !$0.steps.isEmpty }
    }

    // MARK: Before anything is changed

    private func check(_ status: ClusterStatus) throws(ExitFailure) {
        guard status.nodes.contains(where: { $0.status != nil }) else {
            throw .unavailable("no node of \(path) answers: \(status.nodes.first?.error ?? "it names none")")
        }
        for node in status.nodes {
            guard let document = node.status else { continue }
            guard document.cluster == cluster.name else {
                throw .configuration("\(node.client) belongs to cluster \(document.cluster), and \(path) describes \(cluster.name)")
            }
            let (nodes, shards) = (document.nodes.map(\.name), document.shards.map { "\($0.name) (\($0.keys))" })
            let areSame = nodes == cluster.nodes.map(\.name) && shards == cluster.shards.map { "\($0.name) (\($0.keys.text))" }
            guard areSame || rollout.restarted.contains(node.name) else {
                throw .configuration(
                    "\(node.name) runs with another cluster file, which has the nodes \(nodes.joined(separator: ", ")) and the shards "
                        + "\(shards.prefix(16).joined(separator: ", ")): give it \(path), start it again, and run this again")
            }
        }
        for shard in cluster.shards { try check(shard, status) }
    }

    private func check(_ shard: ShardDescription, _ status: ClusterStatus) throws(ExitFailure) {
        // Only a node with the former file still knows the name of a removed one.
        let voters = rollout.restarted.compactMap { status.replica(of: shard.name, on: $0) }.max { $0.configuration < $1.configuration }?
            .voters
        if let removed = voters?.first(where: { cluster.node(named: $0) == nil }) {
            throw .configuration(
                "\(removed) still has a replica of \(shard.name): keep the node in \(path) until decree apply has moved that")
        }
        let move = ReplicaMove(shard, of: cluster, status)
        guard Set(move.present) != Set(move.wanted), !move.present.isEmpty else { return }
        func datacenters(_ names: [String]) -> Set<String> { Set(names.compactMap { cluster.node(named: $0)?.datacenter }) }
        if let only = datacenters(move.wanted).first, datacenters(move.wanted).count == 1, datacenters(move.present).count > 1 {
            throw .configuration(
                "\(shard.name) would have all its replicas in \(only), and be lost with it: name nodes of several datacenters in \(path)")
        }
    }

    private func checkMajorities(_ status: ClusterStatus) throws(ExitFailure) {
        for move in moves(status) where Set(move.present) != Set(move.wanted) && !move.present.isEmpty {
            let silent = move.wanted.filter { name in status.nodes.contains { $0.name == name && $0.status == nil } }
            guard silent.count * 2 < move.wanted.count else {
                throw .unavailable(
                    "\(move.shard) would lose its majority: \(silent.joined(separator: ", ")) do not answer; start them, and run this again"
                )
            }
        }
    }

    // MARK: Steps

    private mutating func perform(_ move: KeyMove) {
        var line = "\(move.source) has no leader at the moment"
        if let leader = move.leader {
            do throws(QueryError) {
                let reply = try answer(of: leader, ["SPLIT", move.shard])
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
            _ = try answer(of: node, words, seconds: seconds)
            return nil
        } catch {
            return "\(node): \(error)"
        }
    }

    private func answer(of node: String, _ words: [String], seconds: Int = 5) throws(QueryError) -> RESPValue {
        guard let address = cluster.node(named: node)?.client else { throw QueryError("the cluster file does not have it") }
        var client = try NodeClient(address, access)
        return try client.ask(["DECREE"] + words, timeoutSeconds: seconds)
    }
}
