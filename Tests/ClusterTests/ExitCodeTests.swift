import DecreeProcesses
import Foundation
import Testing

/// A tool exits with 0 only if it completed its job.
extension ClusterTests {
    @Test(.timeLimit(.minutes(3))) func toolsExitNonZeroWhenTheyCannotFinish() async throws {
        try await withCluster(try Cluster(nodeCount: 2, shards: "  all: { keys: '*', leader: dc1 }")) { cluster in
            let (file, endpoint) = ("--config \(cluster.configuration)", "--endpoint \(cluster.nodes[0].client)")
            try cluster.script(
                "for name in one two; do decree certificates \(file) --out $name; done; cp two/authority.key one; decree certificates \(file) --out one",
                endsWith: 78, says: "is not the key")
            try cluster.startServing()
            try cluster.script("decree status --json \(endpoint) > /dev/full", endsWith: 74, says: "can't write standard output")
            try cluster.script("mkdir scratch; decree backup --out - \(endpoint) >&-", endsWith: 74, says: "can't write the stream")
            try cluster.expectOutputToSuitItsReader()
            cluster.kill([cluster.nodes[1]])
            try cluster.script("decree bench --endpoint \(cluster.nodes[1].client) --html page || grep '<title>' page", says: "FAILED")
            try #require(Deadline(30).wait { cluster.status(cluster.nodes[0])?.shards.allSatisfy { $0.leader == nil } == true })
            try cluster.script("decree trust --node dc2 \(endpoint)", endsWith: 69, says: "dc2 does not answer")
            try cluster.script("decree backup --out saved \(endpoint)", endsWith: 69, says: "--without-majority")
        }
    }

    @Test(.timeLimit(.minutes(2))) func benchCompareFailsIfNoRequestSucceeds() throws {
        let options = "--systems decree --workloads set --clients 1 --keys 10 --seconds 0.000000001 --port \(FreePorts.pick(40)[0])"
        let words = "bench compare \(options) --directory".split(separator: " ").map(String.init) + [NSTemporaryDirectory()]
        expect(try Program.run([DecreeExecutable.path] + words, seconds: 100), endsWith: 69, says: "loads without a success")
    }

    @Test func trustCommandFailsIfReplicaTablesStillDiffer() throws {
        let dispute = #""dispute": {"slot": 8, "tables": [{"node": "dc1", "hash": "1"}, {"node": "dc2", "hash": "2"}]}"#
        expect(try StandInNode.run("trust", "--node", "dc1", replica: dispute), endsWith: 0, says: "the table of dc1 counts as correct")
        expect(try StandInNode.run("trust", "--node", "dc3", replica: dispute), endsWith: 78, says: "the tables of all still differ")
    }

    @Test func recoverRefusesUnlistedLostNodesAndUnhealthySurvivor() throws {
        expect(try StandInNode.run("recover"), endsWith: 64, says: "add --lost dc2,dc3")
        expect(try StandInNode.run("recover", replica: #""isCheckingTable": true"#), endsWith: 69, says: "checks its replica of all")
        expect(try StandInNode.run("recover", replica: #""stoppedByDamage": "a row""#), endsWith: 78, says: "has stopped its damaged")
    }

    @Test(arguments: ["recover", "trust", "replace"]) func toolRefusesNodeOfUnsupportedOldRelease(tool: String) throws {
        let run =
            tool == "recover" ? try StandInNode.run(tool, featureLevel: 6) : try StandInNode.run(tool, "--node", "dc1", featureLevel: 6)
        expect(run, endsWith: 78, says: "dc1 runs decree 0.6.0, which is too old for this release: upgrade it through 0.7.0, or stop all")
    }

    @Test func statusReportsNodeOfUnsupportedOldRelease() throws {
        expect(try StandInNode.run("status", featureLevel: 6), endsWith: 0, says: "dc1 runs decree 0.6.0, which is too old")
    }

    @Test(arguments: [7, 8]) func toolDoesNotMistakeNewShardAtLevelOneForOldRelease(supportedLevel: Int) throws {
        let run = try StandInNode.run("recover", featureLevel: supportedLevel, replica: #""featureLevel": 1"#)
        expect(run, endsWith: 64, says: "add --lost dc2,dc3")
    }

    private func expect(
        _ run: (ending: ChildProcess.ExitStatus, output: String), endsWith code: Int32, says text: String,
        _ location: SourceLocation = #_sourceLocation
    ) {
        #expect(run.ending == .exited(code), "\(run.output)", sourceLocation: location)
        #expect(run.output.contains(text), sourceLocation: location)
    }
}

extension Cluster {
    /// Expects that a slow reader gets all of a tool's output, and that a closed pipe does not abort the job.
    fileprivate func expectOutputToSuitItsReader() throws {
        for _ in 0..<100 { insist("INCR", "count") }
        let endpoint = ["--endpoint", "\(nodes[0].client)"]
        for words in [["status", "--json"] + endpoint, ["history", "count", "--json", "--from", data(of: nodes[0])]] {
            let output = try readSlowly(words, hasReader: true)
            expect((try? JSONSerialization.jsonObject(with: output)) != nil, "\(words) ends after \(output.count) bytes")
        }
        let long = try readSlowly(["sql", data(of: nodes[0]), "SELECT hex(zeroblob(20000))"], hasReader: true)
        expect(long.count > 40_000, "decree sql ends after \(long.count) bytes")
        _ = try readSlowly(["backup", "--out", directory + "/unread"] + endpoint, hasReader: false)
        try script("decree verify unread", says: ": sound")
    }

    /// Gives the tool a non-blocking pipe of one page, and reads that byte by byte, so that the tool finds it full.
    private func readSlowly(_ words: [String], hasReader: Bool) throws -> Data {
        let setPipeSize: Int32 = 1031
        var ends: [Int32] = [-1, -1]
        try #require(pipe(&ends) == 0 && fcntl(ends[1], setPipeSize, 4096) > 0 && fcntl(ends[1], F_SETFL, O_NONBLOCK) == 0)
        if hasReader { _ = fcntl(ends[0], F_SETFD, FD_CLOEXEC) } else { Glibc.close(ends[0]) }
        let command = ["sh", "-c", #"exec "$@" 2>"$0""#, directory + "/tool.log", DecreeExecutable.path] + words
        let tool = try ProcessSpawner.start(command, output: .descriptor(ends[1]))
        Glibc.close(ends[1])
        var (output, byte, status) = (Data(), UInt8(0), Int32(-1))
        while hasReader, read(ends[0], &byte, 1) == 1 { output.append(byte) }
        if hasReader { Glibc.close(ends[0]) }
        waitpid(tool, &status, 0)
        expect(status == 0, "\(words) has the wait status \(status): see tool.log")
        return output
    }
}
