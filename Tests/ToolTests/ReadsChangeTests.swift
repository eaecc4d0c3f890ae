import DecreeClient
import DecreeClusterFile
import DecreeOperator
import DecreePaxos
import DecreeSharding
import DecreeStatus
import Testing

@Suite struct ReadsChangeTests {
    /// dc4 has no replica of a shard.
    private func file(_ reads: String? = nil, ofA: String? = nil) throws -> ParsedFile {
        let nodes = (1...4).map { "  dc\($0): { datacenter: D\($0), peer: \"h:1\($0)\", client: \"h:2\($0)\" }\n" }.joined()
        return try ParsedFile(
            text: """
                cluster: c
                \(reads.map { "reads: \($0)" } ?? "")
                nodes:
                \(nodes)shards:
                  a: { keys: "a*", nodes: [dc1, dc2, dc3]\(ofA.map { ", reads: \($0)" } ?? "") }
                  b: { keys: "b*", nodes: [dc1, dc2, dc3] }
                """)
    }

    private func status(_ file: ParsedFile) -> ClusterStatus {
        let answers = file.cluster.nodes.map { node in
            var document = StatusComposer(file.cluster).document(of: node) { _ in .init(report: nil) }
            for index in document.shards.indices where node.name != "dc4" {
                document.shards[index].role = node.name == "dc1" ? "leader" : "follower"
                document.shards[index].voters = ["dc1", "dc2", "dc3"]
            }
            let result: Result<StatusDocument, QueryError> = .success(document)
            return ClusterStatus.Answer(name: node.name, datacenter: node.datacenter, client: "h:1", result)
        }
        return ClusterStatus(cluster: "c", nodes: answers)
    }

    private func change(_ from: ParsedFile, _ to: ParsedFile) -> ReadsChange { ReadsChange(from: from.cluster, to: to.cluster) }

    @Test(arguments: [
        ("c\n", "c\nreplace: automatic\n"), ("c\n", "c\nreplace: manual\n"), ("D4", "D4, drained: true"),
        ("c\n", "c\ncluster-mode: standalone\n"), ("D4", "D4, sentinel: h:26379"), ("D4", "D4, socket: /run/s"),
    ])
    func reloadableSettingsRoundTripThroughMapAndNeedNoRestart(old: String, new: String) throws {
        let running = try file()
        let next = try ParsedFile(text: running.text.replacing(old, with: new))
        #expect(try next.rows.cluster(source: "the map").withSettings(of: running.cluster) == next.cluster)
        #expect(!running.cluster.needsRestart(for: next.cluster))
    }

    @Test func shardReadModeOverridesDefaultAndMapGroupNeverUsesReadLeases() throws {
        func modes(_ file: ParsedFile) throws -> [ReadMode?] {
            let cluster = try file.rows.cluster(source: "the map")
            return (cluster.shards + [cluster.map]).map(cluster.reads)
        }
        #expect(try modes(file(ofA: "everywhere")) == [.everywhere, nil, nil])
        #expect(try modes(file("everywhere", ofA: "quorum")) == [.quorum, .everywhere, .lease])
        #expect(try modes(file("quorum", ofA: "lease")) == [.lease, .quorum, .quorum])
        #expect { try file(ofA: "fast") } throws: { "\($0)".contains("'fast' is not known") }
    }

    @Test(arguments: ["quorum", "everywhere"]) func readModeChangeNeedsNoRestart(reads: String) throws {
        let (running, next) = (try file().cluster, try file(reads, ofA: "lease").cluster)
        #expect(!running.needsRestart(for: next) && running.blocker(to: next) == nil)
        #expect(next.withSettings(of: running) == next)
    }

    @Test func planListsShardsWhoseReadModeChanges() throws {
        #expect(
            try change(file(), file("everywhere", ofA: "quorum")).plan == [
                "b: each full replica will answer reads, and writes will wait for the farthest"
            ])
        #expect(try change(file(ofA: "everywhere"), file()).plan == ["a: the leader will answer reads once a majority has confirmed it"])
        #expect(try change(file(), file("quorum")).plan.isEmpty)
    }

    @Test func statusShowsReadModeAndLeaseholders() throws {
        var status = status(try file(ofA: "everywhere"))
        status.nodes[1].status?.shards[0].holdsReadLease = true
        #expect(status.nodes.map { status.replicaLines($0, "a")[0] } == ["★ leader", "follower, read lease", "follower", "no replica"])
        #expect(status.table().matches(of: /reads: \w+/).map(\.output) == ["reads: everywhere", "reads: quorum"])
    }
}
