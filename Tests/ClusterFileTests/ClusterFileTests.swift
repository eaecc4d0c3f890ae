import DecreeClusterFile
import DecreePaxos
import DecreeSharding
import Foundation
import Testing

@Suite struct ClusterFileTests {
    private static let good = """
        cluster: demo
        nodes:
          dc1: { datacenter: Datacenter1, peer: 127.0.0.1:7101, client: 127.0.0.1:7001, http: 127.0.0.1:7201 }
          dc2: { datacenter: Datacenter2, peer: 127.0.0.1:7102, client: 127.0.0.1:7002, http: 127.0.0.1:7202 }
          dc3: { datacenter: Datacenter3, peer: 127.0.0.1:7103, client: 127.0.0.1:7003, http: 127.0.0.1:7203 }
        shards:
          shard1: { keys: "a*", leader: dc1 }
          shard2: { keys: "b*", leader: dc2 }

        """

    @Test func documentedClusterFileIsParsed() throws {
        let cluster = try ClusterFile.parse(Self.good, file: "cluster.yaml")
        #expect(cluster.name == "demo")
        #expect(cluster.nodes.map(\.name) == ["dc1", "dc2", "dc3"])
        #expect(cluster.nodes.map(\.id.rawValue) == [1, 2, 3])
        #expect(cluster.nodes[1].datacenter == "Datacenter2")
        #expect(cluster.nodes[1].peer == Address(host: "127.0.0.1", port: 7102))
        #expect(cluster.nodes[1].client == Address(host: "127.0.0.1", port: 7002))
        #expect(cluster.nodes[1].http == Address(host: "127.0.0.1", port: 7202))
        #expect(cluster.shards.map(\.name) == ["shard1", "shard2"])
        #expect(cluster.shards.map(\.preferredLeader) == [NodeID(rawValue: 1), NodeID(rawValue: 2)])
        #expect(cluster.shards[1].keys.contains(Array("b:1".utf8)))
        #expect(cluster.settings == ClusterSettings())
    }

    @Test(arguments: [("0.0.0.0", "0.0.0.0"), ("'::'", "::"), ("'[::1]'", "::1"), ("localhost", "localhost")])
    func listenFieldOverridesBindHost(text: String, host: String) throws {
        let cluster = try ClusterFile.parse(
            Self.good.replacing("http: 127.0.0.1:7202", with: "http: 127.0.0.1:7202, listen: \(text)"), file: "cluster.yaml")
        let (first, second) = (cluster.nodes[0], cluster.nodes[1])
        #expect(first.listenAddress(for: first.peer) == first.peer)
        #expect(second.peer == Address(host: "127.0.0.1", port: 7102))
        #expect(second.listenAddress(for: second.peer) == Address(host: host, port: 7102))
    }

    @Test func nodeIDIsItsPositionInFile() throws {
        let text = """
            cluster: demo
            nodes:
              zulu: { datacenter: Z, peer: "h:1", client: "h:2" }
              alpha: { datacenter: A, peer: "h:3", client: "h:4" }
            shards: { all: { keys: "*" } }
            """
        let cluster = try ClusterFile.parse(text, file: "cluster.yaml")
        #expect(cluster.node(named: "zulu")?.id == NodeID(rawValue: 1))
        #expect(cluster.node(named: "alpha")?.id == NodeID(rawValue: 2))
    }

    @Test func fromFieldMustNameValidSourceShard() throws {
        func parse(_ source: String, keys: String = "am..b") throws -> ClusterDescription {
            let shards = "  shard1: { keys: a..am }\n  late: { keys: \(keys), from: \(source) }\n"
            return try ClusterFile.parse(Self.good.replacing("  shard1: { keys: \"a*\", leader: dc1 }\n", with: shards), file: "c")
        }
        let cluster = try parse("shard1")
        #expect(cluster.shards[1].source == cluster.shards[0].id)
        #expect(cluster.history.receivers(of: cluster.shards[0]).map(\.name) == ["late"])
        let problem = "name the shard that has had these keys: one whose keys come before "
        for (source, keys) in [("nobody", "am..b"), ("late", "am..b"), ("shard2", "am..b"), ("shard1", "A*")] {
            let error = #expect(throws: ConfigurationProblem.self) { _ = try parse(source, keys: keys) }
            #expect(error?.description.contains(problem + "'\(keys)'") == true, "\(error?.description ?? "accepted")")
        }
    }

    /// Replicas identify nodes by number, so the other nodes' numbers must not change.
    @Test func removingNodeKeepsIDsOfOtherNodes() throws {
        let line = "  dc1: { datacenter: Datacenter1, peer: 127.0.0.1:7101, client: 127.0.0.1:7001, http: 127.0.0.1:7201 }"
        let text = Self.good.replacing(line, with: "  dc1: removed").replacing(", leader: dc1", with: "")
        let cluster = try ClusterFile.parse(text, file: "c")
        #expect(cluster.nodes.map(\.name) == ["dc2", "dc3"])
        #expect(cluster.nodes.map(\.id.rawValue) == [2, 3])
        #expect(cluster.nodes(of: cluster.shards[0]).map(\.rawValue) == [2, 3])
        let error = #expect(throws: ConfigurationProblem.self) {
            _ = try ClusterFile.parse(Self.good.replacing(line, with: "  dc1: removed"), file: "c")
        }
        #expect(error?.description.contains("there is no node 'dc1'") == true)
    }

    @Test func usersAreParsedFromBlockScalarOrFile() throws {
        let cluster = try ClusterFile.parse(Self.good + "users: |\n  user a on #\(String(repeating: "0", count: 64)) +@all\n", file: "c")
        #expect(cluster.users == .text("user a on #\(String(repeating: "0", count: 64)) +@all\n", firstLine: 10))
        #expect(try ClusterFile.parse(Self.good + "users-file: users.acl\n", file: "c").users == .file("users.acl"))
        // YAML treats what follows " #" as a comment.
        let cut = #expect(throws: ConfigurationProblem.self) {
            try ClusterFile.parse(Self.good + "users: user a on #12 +@all\n", file: "c")
        }
        #expect(cut?.text == "users: write 'users: |', and each user on a line below, indented")

    }

    @Test func tlsFieldNeedsOnlyCertificateFolder() throws {
        func encryption(_ text: String) throws -> EncryptionSettings? { try ClusterFile.parse(Self.good + text, file: "c").encryption }
        #expect(try encryption("") == nil)
        #expect(
            try encryption("tls: certificates\n")
                == EncryptionSettings(folder: "certificates", acceptsPlaintext: false, clientsNeedCertificates: false))
        #expect(
            try encryption("tls: { certificates: /c, plain: accept, clients: certified }\n")
                == EncryptionSettings(folder: "/c", acceptsPlaintext: true, clientsNeedCertificates: true))
        #expect(throws: ConfigurationProblem.self) { try encryption("tls: { plain: accept }\n") }
    }

    @Test func optionalSettingsAreParsed() throws {
        let settings = """
            reads: quorum
            transport: tcp
            limits: { key-bytes: 100, value-bytes: 2KiB, log-slots: 5000, log-bytes: 1GiB, snapshots: 3, disk-reserve: 128MiB, cache-bytes: 2GiB }
            request-timeout: 300ms
            staleness: 2m
            """
        let cluster = try ClusterFile.parse(Self.good + settings, file: "cluster.yaml")
        #expect(cluster.settings.reads == .quorum)
        #expect(cluster.settings.transport == .tcp)
        #expect(cluster.settings.keyBytesMax == 100)
        #expect(cluster.settings.valueBytesMax == 2048)
        #expect(cluster.settings.retainedLogSlots == 5000)
        #expect(cluster.settings.logBytesMax == 1 << 30)
        #expect(cluster.settings.snapshotsMax == 3)
        #expect(cluster.settings.diskReserveBytes == 128 << 20)
        #expect(cluster.settings.cacheBytes == 2 << 30)
        #expect(cluster.settings.requestTimeout == .milliseconds(300))
        #expect(cluster.settings.procedureTimeout == .milliseconds(300))
        #expect(ClusterSettings().procedureTimeout == .milliseconds(5000))
        #expect(cluster.settings.stalenessMax == .milliseconds(120_000))
    }

    /// Each case replaces a part of the valid file, and gives the expected one-line error.
    @Test(arguments: [
        ("cluster: demo\n", "", "cluster.yaml:1: 'cluster' is missing"),
        ("cluster: demo", "clustr: demo", "cluster.yaml:1: clustr: is not known here: did you mean 'cluster'?"),
        (
            "cluster: demo", "cluster: a b",
            "cluster.yaml:1: cluster: a name is 1 to 64 letters, digits, '-' and '_', and does not start with '-'"
        ),
        ("cluster: demo", "cluster: [demo]", "cluster.yaml:1: cluster: must be one plain value"),
        (
            "dc2: { datacenter", "dc2: { rack: 7, datacenter",
            "cluster.yaml:4: nodes.dc2.rack: is not known here: the fields are datacenter, peer, client, http, listen, drained, sentinel, socket-mode, socket"
        ),
        ("dc2: { datacenter", "dc2: { datacentre", "cluster.yaml:4: nodes.dc2.datacentre: is not known here: did you mean 'datacenter'?"),
        (" client: 127.0.0.1:7002,", "", "cluster.yaml:4: nodes.dc2: has no 'client'; add it"),
        (
            "client: 127.0.0.1:7002", "client: 127.0.0.1:70020",
            "cluster.yaml:4: nodes.dc2.client: '127.0.0.1:70020' has no port from 1 to 65535 behind its last colon"
        ),
        (
            "client: 127.0.0.1:7002", "client: 7002",
            "cluster.yaml:4: nodes.dc2.client: '7002' is not an address: write HOST:PORT, or [HOST]:PORT for IPv6"
        ),
        (
            "peer: 127.0.0.1:7103", "peer: 127.0.0.1:7002",
            "cluster.yaml:5: nodes.dc3.peer: 127.0.0.1:7002 is also nodes.dc2.client; each needs its own port"
        ),
        ("  dc3:", "  dc1:", "cluster.yaml:3: 'dc1' stands twice in one place; keep one of them"),
        ("  dc3:", "  dc/3:", "cluster.yaml:5: nodes.dc/3: a name is 1 to 64 letters, digits, '-' and '_', and does not start with '-'"),
        ("  shard2:", "  shard1:", "cluster.yaml:7: 'shard1' stands twice in one place; keep one of them"),
        ("leader: dc2", "leader: dc9", "cluster.yaml:8: shards.shard2.leader: there is no node 'dc9': the nodes are dc1, dc2, dc3"),
        (
            "\"b*\"", "\"ab*\"", "cluster.yaml:8: shards.shard2.keys: 'ab*' overlaps 'a*' of shard1; a key may belong to one shard only"
        ),
        (
            "\"b*\"", "b",
            "cluster.yaml:8: shards.shard2.keys: 'b' is no range of keys: write a prefix 'x*', a range 'from..to', or '*' for every key"
        ),
        (
            "\"b*\"", "d..b",
            "cluster.yaml:8: shards.shard2.keys: 'd..b' holds no key: what stands before '..' must sort before what stands after it"
        ),
        ("{ keys: \"b*\", leader: dc2 }", "b*", "cluster.yaml:8: shards.shard2: must have fields, as 'name: value' or { name: value }"),
        (
            "leader: dc2 }\n", "leader: dc2\n",
            "cluster.yaml:9: no valid YAML: while parsing a flow mapping in line 8: did not find expected ',' or '}'"
        ),
        (
            "nodes:\n", "nodes:\n\t",
            "cluster.yaml:3: no valid YAML: while scanning for the next token in line 3: found character that cannot start any token; "
                + "line 3 has a tab in column 1: type it again, with plain spaces"
        ),
        ("\"b*\"", "*b", "cluster.yaml:8: no valid YAML: found undefined alias; write a value that begins with * in quotes"),
        (
            "shards:", "durability: low\nshards:",
            "cluster.yaml:6: durability: is not known here: the fields are "
                + "cluster, nodes, replicas, placed, added, shards, reads, transport, monitoring, replace, cluster-mode, request-timeout, staleness, idle-timeout, keyspace-events, family-delimiter, limits, tls, users, users-file"
        ),
        (
            "shards:", "keyspace-events: KEQ\nshards:",
            "cluster.yaml:6: keyspace-events: 'KEQ' may only have the letters KEAg$lshzxetdmn, as in KEA"
        ),
        ("shards:", "reads: fast\nshards:", "cluster.yaml:6: reads: 'fast' is not known: write lease or quorum or everywhere"),
        ("shards:", "transport: carrier pigeon\nshards:", "cluster.yaml:6: transport: 'carrier pigeon' is not known: write udp or tcp"),
        (
            "shards:", "request-timeout: 5\nshards:",
            "cluster.yaml:6: request-timeout: '5' is no time: write one with its unit, as 300ms, 1.5s or 10 min"
        ),
        ("shards:", "staleness: 1h\nshards:", "cluster.yaml:6: staleness: '1h' is out of range: write 10ms to 600s"),
        (
            "shards:", "limits: { key-bytes: 4KBit }\nshards:",
            "cluster.yaml:6: limits.key-bytes: '4KBit' is no size: write one as 2048, 2KiB or 1.5Gi"
        ),
        (
            "shards:", "limits: { disk-reserve: 9999999999999999999GiB }\nshards:",
            "cluster.yaml:6: limits.disk-reserve: '9999999999999999999GiB' is out of range: write 1048576 to 1099511627776 bytes"
        ),
        (
            "shards:", "limits: { snapshots: 0 }\nshards:",
            "cluster.yaml:6: limits.snapshots: '0' is no whole number from 1 to 100"
        ),
        (
            "shards:", "limits: { keys: 4 }\nshards:",
            "cluster.yaml:6: limits.keys: is not known here: the fields are key-bytes, value-bytes, log-slots, log-bytes, snapshots, disk-reserve, cache-bytes"
        ),
    ])
    func invalidFieldGivesOneLineErrorWithItsLocation(replaced: String, by replacement: String, line: String) throws {
        let start = try #require(Self.good.range(of: replaced), "'\(replaced)' stands in the good file")
        let text = Self.good.replacingCharacters(in: start, with: replacement)
        expect(text, gives: line)
    }

    private static let six = """
        cluster: demo
        nodes:
          a1: { datacenter: A, peer: "h:1", client: "h:2" }
          b1: { datacenter: B, peer: "h:3", client: "h:4" }
          c1: { datacenter: C, peer: "h:5", client: "h:6" }
          a2: { datacenter: A, peer: "h:7", client: "h:8" }
          b2: { datacenter: B, peer: "h:9", client: "h:10" }
          c2: { datacenter: C, peer: "h:11", client: "h:12" }

        """

    private func places(_ text: String) throws -> [[String]] {
        let cluster = try ClusterFile.parse(Self.six + text, file: "cluster.yaml")
        return cluster.shards.map { shard in cluster.nodes(of: shard).compactMap { cluster.node($0)?.name } }
    }

    @Test func replicasGoToListedNodesOrToAllNodes() throws {
        #expect(try places("shards: { s: { keys: '*' } }") == [["a1", "b1", "c1", "a2", "b2", "c2"]])
        #expect(try places("shards: { s: { keys: '*', nodes: [c2, a1, b2] } }") == [["a1", "b2", "c2"]])
    }

    @Test func replicasAreSpreadOverDatacentersAndNodes() throws {
        let shards =
            "replicas: 3\nshards: { s: { keys: 'a*' }, t: { keys: 'b*', leader: a1 }, u: { keys: 'c*', replicas: 1 }, v: { keys: 'd*' } }"
        #expect(try places(shards) == [["a1", "b1", "c1"], ["a1", "b2", "c2"], ["a2"], ["b1", "c1", "a2"]])
    }

    @Test(arguments: [
        ("nodes: [a1, x]", ".nodes: there is no node 'x': the nodes are a1, b1, c1, a2, b2, c2"),
        ("nodes: [a1, a1]", ".nodes: 'a1' stands there twice: a node has one replica of a shard"),
        ("nodes: []", ".nodes: must be a list of plain values, as in [a, b]"),
        ("nodes: a1", ".nodes: must be a list of plain values, as in [a, b]"),
        ("nodes: [a1], replicas: 1", ".replicas: the shard names its nodes already: keep one of the two"),
        ("replicas: 7", ".replicas: there are only 6 nodes for 7 replicas"),
        ("nodes: [a1, b1], leader: c1", ".leader: c1 has no replica of the shard; name a node that has"),
    ])
    func invalidPlacementIsRefused(fields: String, problem: String) {
        let error = #expect(throws: ConfigurationProblem.self) { try places("shards: { s: { keys: '*', \(fields) } }") }
        #expect(error?.description == "cluster.yaml:9: shards.s\(problem)")
    }

    @Test func anEmptyFileIsRefused() {
        expect("", gives: "cluster.yaml: is empty; a cluster file has cluster, nodes and shards")
        expect("# later\n", gives: "cluster.yaml: is empty; a cluster file has cluster, nodes and shards")
    }

    private func file(removedNodes: Int, presentNodes: Int) -> String {
        let removed = (0..<removedNodes).map { "  former\($0): removed\n" }
        let present = (0..<presentNodes).map { "  node\($0): { datacenter: A, peer: 'h\($0):1', client: 'h\($0):2' }\n" }
        return "cluster: demo\nnodes:\n" + (removed + present).joined() + "shards: { all: { keys: '*', replicas: 1 } }\n"
    }

    @Test func removedNodesDoNotCountTowardsTheLimitOfNodes() throws {
        let cluster = try ClusterFile.parse(file(removedNodes: 300, presentNodes: 100), file: "cluster.yaml")
        #expect(cluster.nodes.last?.id == NodeID(rawValue: 400))
        expect(file(removedNodes: 300, presentNodes: 101), gives: "cluster.yaml:2: nodes: a cluster has 1 to 100 nodes, this one has 101")
    }

    @Test func theIdleTimeoutIsRoundedUpToSeconds() throws {
        let text = file(removedNodes: 0, presentNodes: 1) + "idle-timeout: 1500ms\n"
        #expect(try ClusterFile.parse(text, file: "cluster.yaml").settings.idleTimeoutSeconds == 2)
    }

    @Test func aFileWithoutNodesOrShardsIsRefused() {
        expect("cluster: demo\nnodes: {}\nshards: {}\n", gives: "cluster.yaml:2: nodes: a cluster has 1 to 100 nodes, this one has 0")
        expect("cluster: demo\n", gives: "cluster.yaml:1: 'nodes' is missing")
        expect("just words", gives: "cluster.yaml:1: must have fields, as 'name: value' or { name: value }")
    }

    @Test func unreadableClusterFileIsReported() {
        #expect(throws: ConfigurationProblem(file: "/no/such.yaml", line: nil, text: "can't be read: No such file or directory")) {
            try ClusterFile.load(path: "/no/such.yaml")
        }
        #expect(throws: ConfigurationProblem(file: "/", line: nil, text: "can't be read: is it a file?")) {
            try ClusterFile.load(path: "/")
        }
    }

    private func expect(_ text: String, gives line: String) {
        do {
            _ = try ClusterFile.parse(text, file: "cluster.yaml")
            Issue.record("was accepted; expected: \(line)")
        } catch {
            #expect("\(error)" == line)
        }
    }

    @Test(arguments: ["", "nodes: [dc1, dc2], ", "nodes: [dc1, dc2, dc3], ", "replicas: 3, "])
    func witnessCountsAsOneOfTheShardsReplicas(placement: String) throws {
        let cluster = try ClusterFile.parse(Self.good.replacing("leader: dc1", with: placement + "witnesses: [dc3]"), file: "cluster.yaml")
        #expect(cluster.nodes(of: cluster.shards[0]).map(\.rawValue) == [1, 2, 3])
        #expect(cluster.shards.map(\.witnesses) == [[NodeID(rawValue: 3)], []])
    }

    @Test(arguments: [
        ("[dc2, dc3]", "fewer than half"), ("[dc3], nodes: [dc1]", "fewer than half"), ("[dc3], leader: dc3", "never leads"),
        ("[dc4]", "no node 'dc4'"), ("[dc3, dc3]", "twice"),
    ])
    func invalidWitnessesAreRefused(fields: String, reason: String) {
        let problem = #expect(throws: ConfigurationProblem.self) {
            try ClusterFile.parse(Self.good.replacing("leader: dc1", with: "witnesses: " + fields), file: "cluster.yaml")
        }
        #expect(problem.map { "\($0)".contains(reason) } == true)
    }
}
