import DecreeClusterFile
import DecreePaxos
import DecreeSharding
import Testing

/// Tests the map's rows, and which changes to a cluster are accepted.
@Suite struct ClusterRowsTests {
    private func file(_ shards: [String] = ["s: { keys: 'a*' }"], datacenters: String = "ABC", _ rest: String = "") -> String {
        let nodes = datacenters.enumerated().map { "  n\($0 + 1): { datacenter: \($1), peer: 'h:\($0 + 1)', client: '[::1]:\($0 + 1)' }\n" }
        return "cluster: demo\nnodes:\n\(nodes.joined())shards:\n\(shards.map { "  \($0)\n" }.joined())\(rest)\n"
    }

    private func parse(_ text: String) throws -> ClusterDescription { try ClusterFile.parse(text, file: "c") }

    private let halves = ["s: { keys: 'a..am' }", "t: { keys: 'am..b', from: s }"]

    @Test func rowsDescribeSameClusterAsFile() throws {
        let shards = [#"z: { keys: 'z\x2a"ü€, #: *' }"#, "cluster: { keys: '..b', nodes: [n2] }", "m: { keys: 'm..n:' }"]
        let text = file(shards, datacenters: "ABCA", "replicas: 2\nlimits:\n  key-bytes: 1KiB\nfamily-delimiter: '}'")
            .replacing(/n3: .*/, with: "n3: removed")
        #expect(try ClusterRows(text: text).cluster(source: "c") == parse(text))
    }

    @Test func clusterMapKeepsUnknownFieldsButOmitsUsersAndTLS() {
        let rows = ClusterRows(
            text: file(["s: { keys: 'a*', later: [n3] }"], "tls: secret\nusers-file: secret\nusers: |\n  user secret on"))
        #expect(rows.values["shards/s"] == #"{ keys: "a*", later: [n3] }"#)
        #expect(!"\(rows.values)".contains("secret"))
    }

    @Test func editingOutdatedClusterFileChangesOnlyTheEditedMapRows() {
        let old = ClusterRows(text: file() + "staleness: 1s")
        let edited = ClusterRows(text: file() + "reads: quorum")
        let map = ClusterRows(text: file(halves, datacenters: "ABCD", "staleness: 1s"))
        #expect(map.applyingEdits(from: old, to: old) == map)
        #expect(map.applyingEdits(from: old, to: edited) == ClusterRows(text: file(halves, datacenters: "ABCD", "reads: quorum")))
    }

    @Test(arguments: [("A", [1]), ("AABC", [1, 3, 4]), ("AAABC", [1, 4, 5]), ("AAABBBCCC", [1, 2, 4, 5, 7])])
    func theMapIsSpreadOverDatacenters(datacenters: String, nodes: [Int]) throws {
        #expect(try parse(file(datacenters: datacenters)).map.nodes?.map { Int($0.rawValue) } == nodes)
    }

    @Test func splitIsIrreversibleAndMustNameCurrentOwnerOfKeys() throws {
        let (whole, split) = (try parse(file()), try parse(file(halves)))
        func third(from source: String) throws -> ClusterDescription {
            try parse(file([halves[0], "t: { keys: 'am..at', from: s }", "u: { keys: 'at..b', from: \(source) }"]))
        }
        #expect(try split.blocker(to: third(from: "t")) == nil)
        #expect(try whole.blocker(to: third(from: "t")) == nil)
        #expect(try split.blocker(to: third(from: "s"))?.contains("does not have its keys") == true)
        #expect(split.blocker(to: whole)?.contains("takes back the split") == true)
        #expect(try parse(file(["s: { keys: 'a..b' }"])).blocker(to: split)?.contains("first write 'a*'") == true)
    }

    @Test func splitInsideKeyFamilyIsRefused() throws {
        func split(at key: String) throws {
            _ = try parse(file(["s: { keys: 'a..\(key)' }", "t: { keys: '\(key)..b', from: s }"], "family-delimiter: '::'"))
        }
        for key in ["am", "am:x", "am::"] { try split(at: key) }
        let problem = #expect(throws: ConfigurationProblem.self) { try split(at: "am::x::") }
        #expect(problem?.text == "shards.t.keys: a split at 'am::x::' divides a family of keys: split at 'am::'")
    }

    @Test func splitPointHalvesBytesAndKeepsFamiliesWhole() {
        let keys = [("ann:1", 1.0), ("anton:1", 1), ("bea:1", 1), ("bob:1", 5), ("bob:2", 6), ("carl", 1)].map {
            (key: Array($0.utf8), byteCount: $1)
        }
        #expect(KeyFamilies().balancedSplitKey(of: keys) == Array("bob:2".utf8))
        #expect(KeyFamilies(delimiter: ":").balancedSplitKey(of: keys) == Array("bo".utf8))
        #expect(KeyFamilies(delimiter: ":").balancedSplitKey(of: Array(keys[3...4])) == nil)
    }

    @Test func anyKeyCanBeWrittenAsRangeBoundary() throws {
        let key = Array("a.*'\\.".utf8) + [0, 0xFF]
        let (lower, upper) = try KeyRange(text: "*").halves(at: key)
        let split = try parse(file(["s: { keys: '\(lower)' }", "t: { keys: '\(upper)', from: s }"]))
        #expect(split.shards.map(\.keys.lower) == [[], key])
        #expect(try parse(file(["s: { keys: '*' }"])).blocker(to: split) == nil)
    }
}
