import DecreeBench
import DecreeProcesses
import Foundation
import Testing

/// A cluster of one shard that remembers its acknowledged writes, and whose last node may be damaged.
final class CheckedCluster {
    static let shard: String = "  shard1: { keys: \"*\", leader: dc1 }"

    let cluster: Cluster
    private var outcomes: [LoadOutcome] = []

    var victim: Cluster.Node { cluster.nodes[2] }
    private var hasVictimEnded: Bool { cluster.process(victim)?.poll() != nil }

    init(starting cluster: Cluster) throws {
        self.cluster = cluster
        try cluster.startAll()
        guard cluster.waitUntilServing(seconds: 60) else { throw HarnessFailure(description: "the cluster does not start") }
    }

    private func endpoints(_ nodes: [Cluster.Node]) -> [Endpoint] { nodes.map { Endpoint(port: Int($0.client.port)) } }

    /// Runs the benchmarks' checked load on new keys during `body`.
    func underLoad(_ body: (LoadControl) throws -> Void) throws {
        let keys = try KeySpace(count: 200, prefixes: [.init("a\(outcomes.count):")])
        var load = LoadSettings(endpoints: endpoints(cluster.nodes), keys: keys)
        (load.detectsLostWrites, load.clients) = (true, 8)
        outcomes.append(try load.run(during: body))
    }

    /// Writes until `count` writes are acknowledged. Returns false if a minute passes first, or `isHopeless` returns true.
    func write(_ count: Int, unless isHopeless: () -> Bool = { false }) throws -> Bool {
        var isDone = false
        try underLoad { load in
            _ = Deadline(60).wait { load.completedCount >= count || isHopeless() }
            isDone = load.completedCount >= count
        }
        return isDone
    }

    /// Expects equal tables, and every acknowledged write through every node.
    func expectNothingLost() throws {
        var states: [String?] = []
        let areEqual = Deadline(60).wait(pollMilliseconds: 200) {
            let query = "SELECT applied_up_to, quote(rows_hash), key_count FROM state"
            states = cluster.nodes.map { try? ReplicaFiles(cluster: cluster, node: $0).query(.table, query) }
            return hasVictimEnded || states[0] != nil && Set(states).count == 1
        }
        guard areEqual, !hasVictimEnded else { throw HarnessFailure(description: "the tables differ: \(states)") }
        for outcome in outcomes {
            var found: CheckedKeys.Verdict?
            // Reads fail during an election.
            _ = Deadline(60).wait {
                found = try? outcome.verify(through: endpoints(cluster.nodes))
                return found != nil || hasVictimEnded
            }
            guard let verdict = found else { throw HarnessFailure(description: "a node does not answer reads") }
            cluster.expect(verdict == CheckedKeys.Verdict(), "acknowledged writes: \(verdict)")
        }
        cluster.expect(cluster.crashLines().isEmpty, "\(cluster.crashLines())")
    }

    /// Kills another node, so that no write succeeds without the victim's vote.
    func expectVictimVotes() throws {
        cluster.kill([cluster.nodes[1]])
        let votes = try write(20) { hasVictimEnded }
        try cluster.start(cluster.nodes[1])
        guard votes else { throw HarnessFailure(description: "\(victim.name) does not vote:\n\(cluster.lastLines(victim))") }
    }

    /// Recovers the victim as a supervisor and an operator would, and checks the result. Some damage shows only when its page is read or
    /// written, so the victim may exit once more.
    func recover() throws {
        for isLast in [false, true] {
            try revive()
            do {
                try expectNothingLost()
                return try expectVictimVotes()
            } catch {
                guard hasVictimEnded, !isLast else { throw error }
            }
        }
    }

    private func revive() throws {
        for mayRestart in [true, false] {
            var serves = false
            _ = Deadline(30).wait {
                guard let shard = cluster.status(victim)?.shard("shard1") else { return hasVictimEnded }
                let chosen = cluster.status(cluster.nodes[0])?.shard("shard1")?.chosenUpTo ?? .max
                serves = ["leader", "follower"].contains(shard.role) && shard.appliedUpTo >= chosen
                return serves || shard.role == "stranger" || shard.olderCopy != nil
            }
            if serves { return }
            guard hasVictimEnded else { break }
            let reason = cluster.lastLines(victim).split(separator: "\n").last { $0.hasPrefix("decree: ") || $0.contains(" critical ") }
            cluster.expect(reason != nil, "it has ended without a reason:\n\(cluster.lastLines(victim))")
            // The node may have repaired itself for its next start.
            guard mayRestart, reason?.contains("must not vote") == false else { break }
            try cluster.start(victim)
        }
        try restartEmpty()
        try replace()
    }

    func restartEmpty() throws {
        _ = cluster.terminate(victim)
        try FileManager.default.removeItem(atPath: cluster.data(of: victim))
        try cluster.start(victim)
        cluster.expect(Deadline(30).wait { cluster.status(victim)?.shard("shard1")?.role == "stranger" }, "it takes itself for a member")
    }

    var replaceCommand: [String] { [DecreeExecutable.path, "replace", "--endpoint", "\(cluster.nodes[0].client)", "--node", victim.name] }

    private func replace() throws {
        let run = try Program.run(replaceCommand, seconds: 90)
        cluster.expect(run.ending == .exited(0), "decree replace: \(run)")
    }
}
