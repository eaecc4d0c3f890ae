import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

/// The directories of a cluster that has all `ModelKey`s, and whose log is too short to rebuild them.
///
/// The folders `stopped` and `killed` have the same data, but in `killed` the last writes are only in the table's `-wal`.
/// The folder `older` has the keys' early state.
struct PageSpecimen: Sendable {
    static let filler = "filler"
    /// The table of the leader, within a folder.
    static let table = "dc1/shard1/table.sqlite"

    let directory: String
    let nodeCount: Int

    static func cluster(nodeCount: Int) throws -> Cluster {
        try Cluster(nodeCount: nodeCount, shards: CheckedCluster.shard, settings: "limits: { log-slots: 1000, disk-reserve: 1MiB }")
    }

    init(_ cluster: Cluster) throws {
        directory = cluster.directory
        nodeCount = cluster.nodes.count
        func run(savingAs folder: String?, _ body: () throws -> Void) throws {
            try cluster.startAll()
            try Self.wait("dc1 does not lead") {
                cluster.nodes.allSatisfy { cluster.status($0)?.votesEverywhere == true } && cluster.leader(of: "shard1")?.name == "dc1"
            }
            cluster.insist("SET", Self.filler, "x")
            try body()
            let slot = try Self.lastSlot(cluster)
            try Self.wait("a table stays behind") { try Self.holds("SELECT applied_up_to >= \(slot) FROM state", in: "table", cluster) }
            if folder == "killed" {
                cluster.kill(cluster.nodes)
            } else {
                for node in cluster.nodes.reversed() { cluster.expect(cluster.terminate(node) == .exited(0), "\(node.name) does not stop") }
            }
            if let folder { try cluster.script("mkdir \(folder) && cp -a dc? \(folder)", says: "") }
        }
        try run(savingAs: "older") { try Self.send(\.early, of: ModelKey.all[...], cluster) }
        try run(savingAs: nil) {
            try Self.send(\.late, of: ModelKey.all[5...], cluster)
            let slot = try Self.lastSlot(cluster)
            try Self.wait("the log is not compacted") {
                // Unlike SET, MSET takes a slot of its own in a pipeline.
                _ = AnswerModel.send(Array(repeating: (0, ["MSET", Self.filler, "x"]), count: 300), to: cluster.nodes[0])
                return try Self.holds("SELECT compacted_up_to > \(slot) FROM acceptor", in: "ledger", cluster)
            }
        }
        try run(savingAs: "killed") { try Self.send(\.late, of: ModelKey.all[..<5], cluster) }
        try run(savingAs: "stopped") {}
    }

    private static func send(_ commands: (ModelKey) -> [[String]], of keys: ArraySlice<ModelKey>, _ cluster: Cluster) throws {
        let all = keys.flatMap { key in commands(key).map { (database: key.database, words: $0) } }
        for (command, reply) in zip(all, AnswerModel.send(all, to: cluster.nodes[0])) where reply == nil || reply?.errorCode != nil {
            throw HarnessFailure(description: "\(command.words.prefix(2)): \(reply?.shown ?? "no answer")")
        }
    }

    private static func lastSlot(_ cluster: Cluster) throws -> UInt64 {
        guard let shard = NodeStatus.ask(cluster.nodes[0].client, seconds: 60)?.shard("shard1") else {
            throw HarnessFailure(description: "no status")
        }
        return shard.chosenUpTo
    }

    private static func holds(_ query: String, in file: String, _ cluster: Cluster) throws -> Bool {
        try cluster.nodes.allSatisfy { try Program.sqlite("\(cluster.data(of: $0))/shard1/\(file).sqlite", [query]) == "1\n" }
    }

    private static func wait(_ failure: String, until condition: () throws -> Bool) throws {
        guard try Deadline(120).wait(pollMilliseconds: 200, until: condition) else { throw HarnessFailure(description: failure) }
    }
}
