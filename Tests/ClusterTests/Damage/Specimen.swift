import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

/// The files that a cluster left, and the data that it acknowledged. Shard `a` has compacted its log, so its table is a node's only copy of
/// its keys. Shard `b` has its whole log, and a snapshot.
///
/// The folders `killed` and `stopped` have the nodes' directories. `plain` and `followed` are backups. `older` has an earlier state of
/// the nodes' directories and of both backups.
struct Specimen: Sendable {
    let directory: String
    let nodeCount: Int

    static let query = "SELECT key, value FROM strings UNION ALL SELECT key, value FROM hash_fields ORDER BY 1"
    private static let strings = ["a:filler": "x", "a:last": "3", "a:ttl": "kept", "b:last": "3"]
    private static let long = String(repeating: "v", count: 2000)
    /// The answer to `query`.
    static let rows = (strings.map { "\($0)|\($1)\n" } + ["a:hash|\(long)\n"]).sorted().joined()

    static func cluster(nodeCount: Int) throws -> Cluster {
        try Cluster(
            nodeCount: nodeCount, shards: "  a: { keys: ..b }\n  b: { keys: b.. }",
            settings: "replace: automatic\nlimits: { log-slots: 1000, disk-reserve: 1MiB }")
    }

    init(_ cluster: Cluster, withBackups: Bool) throws {
        directory = cluster.directory
        nodeCount = cluster.nodes.count
        func save(as folder: String, _ names: String = "dc?") throws {
            try cluster.script("mkdir -p \(folder); cp -a \(names) \(folder)", says: "")
        }
        func backUp(to folder: String) throws {
            try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", "\(cluster.directory)/\(folder)")
        }
        try cluster.startAll()
        cluster.insist("HSET", "a:hash", "field", Self.long)
        cluster.insist("SET", "a:ttl", "kept", "EX", "100000")
        cluster.insist("FUNCTION", "LOAD", "REPLACE", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
        cluster.insist("ACL", "SETUSER", "first", "on", ">one")
        try Self.write("1", cluster)
        cluster.kill(cluster.nodes)
        try save(as: "older")
        try cluster.startAll()
        try Self.compact(cluster)
        let follower = try withBackups ? cluster.startFollower() : nil
        defer { follower?.killAndWait() }
        if withBackups {
            try backUp(to: "older/plain")
            try save(as: "older", "followed")
        }
        cluster.insist("ACL", "SETUSER", "second", "on", ">two")
        try Self.write("2", cluster)
        cluster.insist("DECREE", "SNAPSHOT", "b", at: nodeCount - 1)
        try Self.write("3", cluster)
        guard !withBackups else {
            try backUp(to: "plain")
            cluster.awaitFollower()
            return
        }
        cluster.kill(cluster.nodes)
        try save(as: "killed")
        try cluster.startAll()
        try Self.write("3", cluster)
        for node in cluster.nodes { cluster.expect(cluster.terminate(node) == .exited(0), "\(node.name) does not stop") }
        try save(as: "stopped")
    }

    /// Reads a node's data, in the form of `rows`. Nil if any read fails.
    static func rows(at node: Cluster.Node, withUsers: Bool) -> String? {
        guard let client = try? RESPClient(node.client, seconds: 10), case .array(let keys)? = try? client.ask(["KEYS", "*"]),
            (try? client.ask(["ACL", "USERS"]))?.items.contains(where: { $0.text == "second" }) == true || !withUsers
        else { return nil }
        var text = ""
        for key in keys.compactMap(\.text).sorted() {
            guard let reply = try? client.ask(key == "a:hash" ? ["HGET", key, "field"] : ["GET", key]), reply.errorCode == nil else {
                return nil
            }
            text += "\(key)|\(reply.text ?? "")\n"
        }
        return text
    }

    /// Sets a key in each shard, and waits until every node has applied the writes.
    private static func write(_ value: String, _ cluster: Cluster) throws {
        // A transaction links the two logs, so that losing one could force a rollback of the other.
        cluster.insist("MSET", "a:last", "0", "b:last", "0")
        for key in ["b:last", "a:last"] { cluster.insist("SET", key, value) }
        let isEverywhere = Deadline(60).wait {
            let slots = cluster.nodes.map { cluster.status($0).map { ($0.shards + [$0.map?.replica]).map { $0?.appliedUpTo } } }
            return Set(slots).count == 1
        }
        guard isEverywhere else { throw HarnessFailure(description: "a node stays behind") }
    }

    private static func compact(_ cluster: Cluster) throws {
        cluster.insist("DBSIZE")
        let client = try RESPClient(cluster.nodes[0].client, seconds: 30)
        let isCompacted = try Deadline(120).wait {
            // Unlike SET, MSET takes a slot of its own in a pipeline.
            _ = try client.lastReplies([Array(repeating: ["MSET", "a:filler", "x"], count: 300)])
            return try cluster.nodes.allSatisfy {
                try Program.sqlite(cluster.data(of: $0) + "/a/ledger.sqlite", ["SELECT compacted_up_to > 100 FROM acceptor"]) == "1\n"
            }
        }
        guard isCompacted else { throw HarnessFailure(description: "the log is not compacted") }
    }
}
