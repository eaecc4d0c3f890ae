import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension Cluster {
    func startServing(seconds: Double = 60, _ location: SourceLocation = #_sourceLocation) throws {
        try startAll()
        guard waitUntilServing(seconds: seconds, location) else { throw HarnessFailure(description: "the cluster has not started") }
    }

    /// Waits until each node answers and accepts writes to both shards.
    @discardableResult
    func waitUntilServing(_ nodes: [Node]? = nil, seconds: Double = 30, _ location: SourceLocation = #_sourceLocation) -> Bool {
        let deadline = Deadline(seconds)
        for node in nodes ?? self.nodes {
            let isSettled = deadline.wait { process(node)?.poll() != nil || isServing(node) }
            guard isSettled, process(node)?.poll() == nil else {
                fail("\(node.name) does not serve after \(seconds) s:\n\(lastLines(node))", location)
                return false
            }
        }
        return true
    }

    private func isServing(_ node: Node) -> Bool {
        guard let client = try? RESPClient(node.client, seconds: 2) else { return false }
        guard (try? client.ask(["PING"])) == .simple("PONG") else { return false }
        return ["a", "b"].allSatisfy { (try? client.ask(["SET", "\($0):ready:\(node.name)", "yes"])) == .ok }
    }

    /// The number of followers that report holding a read lease. Nil unless the leader lists the same holders.
    func holderCount(of shard: String) -> Int? {
        let replicas = nodes.compactMap { node in status(node)?.shard(shard).map { (node: node.name, shard: $0) } }
        guard let leader = replicas.first(where: { $0.shard.role == "leader" }) else { return nil }
        let holders = Set(replicas.filter { $0.shard.holdsReadLease == true }.map(\.node))
        return holders == Set(leader.shard.readLeaseHolders ?? []) ? holders.count : nil
    }

    func status(_ node: Node) -> NodeStatus? {
        NodeStatus.ask(node.client)
    }

    /// The leader of a shard, according to the first node that knows it.
    func leader(of shard: String) -> Node? {
        for node in nodes {
            let leader = status(node)?.shards.first { $0.name == shard }?.leader
            if let found = nodes.first(where: { $0.name == leader }) { return found }
        }
        return nil
    }

    /// The log lines that report a crash.
    func crashLines() -> [String] {
        let signs = ["invariant violated", "Fatal error", "Crash:", "Segmentation fault", "Program crashed", "access (a "]
        return nodes.flatMap { node in
            logText(of: node).split(separator: "\n").filter { line in signs.contains { line.contains($0) } }.map { "\(node.name): \($0)" }
        }
    }

    /// Expects that no node logged a table mismatch. A table that differs is rebuilt, so afterwards only the log shows it.
    func expectNoTableHasDiffered(_ location: SourceLocation = #_sourceLocation) {
        for node in nodes {
            let lines = logText(of: node).split(separator: "\n").filter { $0.contains("DIFFER") || $0.contains("had other rows") }
            expect(lines.isEmpty, "\(node.name): \(lines.prefix(3))", location)
        }
    }

    /// Every database file of a node.
    func databases(of node: Node) -> [String] {
        let all = FileManager.default.enumerator(atPath: data(of: node))?.compactMap { $0 as? String } ?? []
        return all.filter { $0.hasSuffix(".sqlite") && !$0.hasSuffix("/table.sqlite") }.sorted().map { data(of: node) + "/" + $0 }
    }

    /// Checks every database of every node with the `sqlite3` shell.
    func expectIntegrity(_ location: SourceLocation = #_sourceLocation) throws {
        let sqlite = try #require(Program.path(of: "sqlite3"))
        for node in nodes {
            let files = databases(of: node)
            let replicaCount = status(node)?.shards.count(where: \.hasReplica) ?? 2
            expect(files.count >= 2 * replicaCount, "\(node.name) has only \(files)", location)
            for file in files {
                let result = try Program.run([sqlite, "-cmd", ".timeout 10000", file, "PRAGMA integrity_check"], seconds: 60)
                expect(result.output == "ok\n", "\(file): \(result)", location)
            }
        }
    }
}
