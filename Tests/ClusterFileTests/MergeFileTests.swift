import DecreeClusterFile
import DecreeSharding
import Testing

@Suite struct MergeFileTests {
    private static let whole = ["a: { keys: '*' }"]
    private static let split = ["a: { keys: ..m }", "b: { keys: m.., from: a }"]
    private static let merged = ["a: { keys: ..m, into: b }", "b: { keys: '*', from: a }"]
    private static let splitAgain = ["a: { keys: ..m, into: b }", "b: { keys: ..g, from: a }", "c: { keys: g.., from: b }"]
    private static let removed = ["a: { keys: ..m, into: b, removed: true }"] + splitAgain.dropFirst()
    private static let boundaryMoved =
        [removed[0], "b: { keys: ..d, from: a }", "d: { keys: d..g, from: b, into: c }", "c: { keys: d.., from: b }"]

    private func cluster(_ shards: [String]) throws -> ClusterDescription {
        let head = "cluster: c\nnodes:\n  n: { datacenter: D, peer: 'h:1', client: 'h:2' }\nshards:\n"
        return try ClusterFile.parse(head + shards.map { "  \($0)\n" }.joined(), file: "c")
    }

    private func ways(_ shards: [String]) throws -> [String] {
        let history = try cluster(shards).history
        return history.routes.map { "\($0.keys.text) " + $0.holders.compactMap { history[$0]?.name }.joined() }
    }

    @Test func eachKeyHasOneRouteThroughSplitsAndMerges() throws {
        #expect(try ways(Self.merged) == ["..m ab", "m.. ab"])
        #expect(try ways(Self.splitAgain) == ["..g ab", "g..m abc", "m.. abc"])
        #expect(try ways(Self.removed) == ["..g b", "g..m bc", "m.. bc"])
        #expect(try ways(Self.boundaryMoved) == ["..d b", "d..g bdc", "g..m bc", "m.. bc"])
        let moved = try cluster(Self.boundaryMoved)
        #expect(moved.shards.map(\.name) == ["b", "d", "c"])
        #expect(["a", "e", "z"].map { moved.ordinal(owning: Array($0.utf8)) } == [0, 2, 2])
    }

    @Test func shardMapCanAdvanceToAnyLaterStageButNotGoBack() throws {
        let maps = try [Self.whole, Self.split, Self.merged, Self.splitAgain, Self.removed, Self.boundaryMoved].map(cluster)
        for (index, map) in maps.enumerated() {
            for later in maps.dropFirst(index + 1) {
                #expect(map.blocker(to: later) == nil)
                #expect(later.blocker(to: map) != nil)
            }
        }
    }

    @Test func cancelledSplitLeavesNoRouteAndCannotResume() throws {
        let calledOff = Self.whole + ["b: { keys: m.., from: a, removed: true }"]
        #expect(try ways(calledOff) == ["* a"])
        #expect(try cluster(Self.split).blocker(to: cluster(calledOff)) == nil)
        #expect(try cluster(calledOff).blocker(to: cluster(Self.split))?.contains("brings b back") == true)
    }

    @Test(arguments: [
        (["a: { keys: '*' }", "b: { keys: m.., from: a, into: a }"], "write into: b for a instead"),
        (["a: { keys: ..m, into: b }", "b: { keys: m.. }"], "grows by exactly that"),
        (["a: { keys: a*, into: c }", "c: { keys: a..d }", "b: { keys: b*, into: a }"], "into"),
        (["a: { keys: ..g, into: c }", "b: { keys: g..m }", "c: { keys: m.. }"], "do not give it"),
        (["a: { keys: ..m, into: x }", "b: { keys: '*' }"], "name the shard whose keys come next"),
        (["a: { keys: ..m, into: a }", "b: { keys: m.. }"], "name the shard whose keys come next"),
        (["a: { keys: ..m, into: b }", "b: { keys: m..t, into: a }"], "into"),
        (["a: { keys: ..m, removed: true }", "b: { keys: '*' }"], "its keys would be lost"),
        (["a: { keys: ..m, into: b, removed: maybe }", "b: { keys: '*' }"], "write true"),
        (["a: { keys: ..g, into: b }", "b: { keys: ..m, into: c, removed: true }", "c: { keys: '*' }"], "remove that one too"),
    ])
    func inconsistentMergeIsRefused(shards: [String], text: String) {
        let error = #expect(throws: ConfigurationProblem.self) { _ = try cluster(shards) }
        #expect(error?.description.contains(text) == true, "\(error?.description ?? "accepted")")
    }
}
