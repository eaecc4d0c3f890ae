import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(4))) func grownClusterIsRestoredAndRecoveredFromAddedNodes() async throws {
        try await withCluster { cluster in
            try cluster.startAlone()
            try cluster.grow()
            let (first, second, third) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            cluster.kill([first])
            for value in ["early", "late"] { cluster.insist("SET", "a", value, at: 1) }
            cluster.kill([second, third])

            try FileManager.default.copyItem(atPath: cluster.firstFile, toPath: cluster.data(of: first) + "/cluster.yaml")
            let whole = try cluster.restore([first, second].map(cluster.data), as: "whole", [])
            cluster.expect(whole.value == "late\n" && !whole.said.contains("MISSING"), "\(whole)")
            let file = try String(contentsOfFile: cluster.directory + "/whole/cluster.yaml", encoding: .utf8)
            cluster.expect(file.contains("dc3"), "the backup has the outdated file")
            // A directory counts as one replica, however often it is listed.
            let part = try cluster.restore([first, first].map(cluster.data), as: "part", [], endsWith: 65)
            cluster.expect(part.said.contains("all: WRITES MAY BE MISSING"), "\(part)")
            let again = try cluster.restore([cluster.directory + "/part"], as: "again", [], endsWith: 65)
            cluster.expect(again.said.contains("may lack the last acknowledged writes"), "\(again)")

            try cluster.start(third)
            cluster.expect(Deadline(30).wait { cluster.status(third) != nil }, "dc3 does not answer")
            try cluster.succeed("recover", "--endpoint", "\(third.client)", "--lost", "dc1,dc2")
            cluster.expect(cluster.insist("GET", "a", at: 2).text == "late", "the recovery lacks a write")
        }
    }

    enum FirstNodesPast: CaseIterable { case newDisk, olderImage, newDiskAfterItsShardWasRemoved }

    @Test(
        .timeLimit(.minutes(4)),
        arguments: Soak.sample(FirstNodesPast.allCases, oneIn: 3))
    func nodeThatAccidentallyFormedItsOwnClusterExitsWhenPeersReturn(past: FirstNodesPast) async throws {
        try await withCluster { cluster in
            let (first, files, image) = (cluster.nodes[0], FileManager.default, cluster.directory + "/image")
            let data = cluster.data(of: first)
            try cluster.startAlone()
            cluster.kill([first])
            try files.copyItem(atPath: data, toPath: image)
            try cluster.startAlone()
            try cluster.grow()
            if past == .newDiskAfterItsShardWasRemoved {
                try cluster.apply(shards: "  all: { keys: ..m }\n  high: { keys: m.., from: all }")
                for field in ["", ", removed: true"] {
                    try cluster.apply(shards: "  all: { keys: ..m, into: high\(field) }\n  high: { keys: \"*\", from: all }")
                }
            }
            cluster.insist("SET", "a", "grown")
            cluster.kill(cluster.nodes)
            try files.removeItem(atPath: data)
            if past == .olderImage { try files.moveItem(atPath: image, toPath: data) }

            let place = ["--node", "dc1", "--data", data]
            let serve = ["serve", "--config", cluster.firstFile] + place
            let second = try cluster.start(first, with: [DecreeExecutable.path] + serve)
            cluster.insist("SET", "a", "astray")
            for node in cluster.nodes.dropFirst() { try cluster.start(node) }
            guard second.wait(seconds: 30) == .exited(78) else { return cluster.fail("dc1 goes on: \(cluster.lastLines(first))") }
            let advice = try cluster.decree(serve, endsWith: 78)
            cluster.expect(advice.contains("--join HOST:PORT") && !advice.contains("serving clients"), advice)

            try files.moveItem(atPath: data, toPath: data + ".kept")
            let other = "\(cluster.nodes[1].client)"
            cluster.insist("GET", "a", at: 1)
            try cluster.start(first, with: [DecreeExecutable.path, "serve", "--join", other] + place)
            cluster.expect(Deadline(30).wait { cluster.status(first) != nil }, "dc1 does not answer")
            try cluster.succeed("replace", "--endpoint", other, "--node", "dc1")
            cluster.expect(cluster.insist("GET", "a").text == "grown", "dc1 is not back in its cluster")
            let kept = try cluster.restore([data + ".kept"], as: "saved", ["--config", cluster.firstFile])
            cluster.expect(kept.value == "astray\n", "\(kept)")
        }
    }

    @Test(.timeLimit(.minutes(4))) func continuousBackupResumesOriginalClusterAfterFollowingAnother() async throws {
        try await withCluster { cluster in
            try cluster.startAlone()
            try cluster.grow()
            let follower = try cluster.startFollower()
            defer { _ = follower.killAndWait() }
            cluster.kill(cluster.nodes)
            let data = cluster.directory + "/second"
            let serve = ["serve", "--config", cluster.firstFile, "--node", "dc1", "--data", data]
            let second = try ChildProcess([DecreeExecutable.path] + serve, standardError: data + ".log")
            cluster.awaitFollower()
            _ = second.killAndWait()
            for node in cluster.nodes.dropFirst() { try cluster.start(node) }
            cluster.insist("SET", "a", "grown", at: 1)
            cluster.awaitFollower()
            let saved = try cluster.restore([cluster.followed], as: "saved", [])
            cluster.expect(saved.value == "grown\n", "\(saved)")
        }
    }

    @Test(.timeLimit(.minutes(4))) func nodeRestoredAloneKeepsServingWhenFormerPeersConnect() async throws {
        try await withCluster { cluster in
            try cluster.startAlone()
            try cluster.grow()
            let (first, data) = (cluster.nodes[0], cluster.directory + "/restored")
            cluster.kill([first])
            let place = ["--config", cluster.firstFile, "--node", "dc1", "--data", data]
            try cluster.decree(["restore", "--from", cluster.data(of: first)] + place, endsWith: 65)
            let restored = try ChildProcess([DecreeExecutable.path, "serve"] + place, standardError: data + ".log")
            defer { _ = restored.killAndWait() }
            cluster.insist("GET", "a")
            func calls() -> Int { cluster.status(cluster.nodes[1])?.transport.reconnects ?? 0 }
            let before = calls()
            cluster.expect(Deadline(30).wait { calls() > before + 1 }, "dc2 does not reach it")
            cluster.expect(cluster.insist("GET", "a").text == "alone", "the restored node does not serve")
        }
    }

    @Test(.timeLimit(.minutes(4))) func replacedNodeKeepsServingWhenPreRestorePeerConnects() async throws {
        try await withCluster(try Cluster(nodeCount: 4, shards: "  all: { keys: \"*\" }")) { cluster in
            try cluster.startAlone()
            try cluster.grow()
            let (kept, former, replaced) = (Array(cluster.nodes.prefix(3)), cluster.nodes[3], cluster.nodes[2])
            let (saved, file) = (cluster.directory + "/saved", cluster.firstFile)
            try cluster.succeed("backup", "--endpoint", "\(former.client)", "--out", saved)
            cluster.kill(cluster.nodes)
            try cluster.writeFirstFile(kept.map(cluster.line).joined(separator: "\n"))
            for node in kept {
                try FileManager.default.removeItem(atPath: cluster.data(of: node))
                try cluster.succeed("restore", "--from", saved, "--config", file, "--node", node.name, "--data", cluster.data(of: node))
                try cluster.start(node)
            }
            cluster.insist("SET", "a", "restored")
            cluster.expect(Deadline(30).wait { kept.allSatisfy { cluster.status($0)?.map?.epoch == 1 } }, "the map does not begin")
            cluster.kill([replaced])
            try FileManager.default.removeItem(atPath: cluster.data(of: replaced))
            try cluster.start(replaced)
            cluster.insist("GET", "a", at: 2)
            try cluster.succeed("replace", "--endpoint", "\(kept[0].client)", "--node", replaced.name)

            let formerFile = cluster.directory + "/former.yaml"
            try cluster.writeConfiguration(shards: "  all: { keys: \"*\" }", to: formerFile)
            try cluster.start(former, with: cluster.command(former, configuration: formerFile))
            cluster.expect(Deadline(30).wait { cluster.status(former)?.transport.reconnects ?? 0 > 12 }, "dc4 does not reach the others")
            cluster.expect(cluster.insist("GET", "a", at: 2).text == "restored", "the replaced node does not serve")
        }
    }

    @Test(.timeLimit(.minutes(4))) func leftoverNodeDoesNotStopSmallerNewCluster() async throws {
        try await withCluster(try Cluster(nodeCount: 3, shards: "  all: { keys: \"*\" }")) { cluster in
            let (kept, forgotten) = (Array(cluster.nodes.prefix(2)), cluster.nodes[2])
            try cluster.startAll()
            cluster.insist("SET", "a", "former", at: 2)
            let copy = cluster.data(of: forgotten) + "/cluster.map/copy.json"
            cluster.expect(Deadline(30).wait { FileManager.default.fileExists(atPath: copy) }, "dc3 has no map")
            cluster.kill(cluster.nodes)
            try cluster.writeFirstFile(kept.map { cluster.line(of: $0) }.joined(separator: "\n"))
            try cluster.writeConfiguration(shards: "  all: { keys: \"*\" }")
            let smaller = try kept.map { node in
                let data = cluster.data(of: node) + ".new"
                let serve = ["serve", "--config", cluster.firstFile, "--node", node.name, "--data", data]
                return try ChildProcess([DecreeExecutable.path] + serve, standardError: data + ".log")
            }
            defer { for process in smaller { _ = process.killAndWait() } }
            cluster.insist("SET", "a", "new")
            try cluster.start(forgotten)
            cluster.expect(Deadline(60).wait { cluster.status(forgotten)?.transport.reconnects ?? 0 > 8 }, "dc3 does not reach them")
            cluster.expect(cluster.insist("GET", "a").text == "new", "the new cluster does not serve")
        }
    }

    @Test(.timeLimit(.minutes(4))) func firstNodeCanChangeAddressesWhileClusterGrows() async throws {
        try await withCluster { cluster in
            let ports = FreePorts.pick(2).map { SocketAddress(host: "127.0.0.1", port: $0) }
            try cluster.writeFirstFile("  dc1: { datacenter: Datacenter1, peer: \(ports[0]), client: \(ports[1]) }")
            try cluster.start(cluster.nodes[0])
            cluster.expect(Deadline(30).wait { (try? RESPClient.ask(ports[1], ["SET", "a", "alone"])) == .ok }, "dc1 does not serve")
            let endpoint = ["--endpoint", "\(ports[1])"]
            try cluster.grow(endpoint)
            try cluster.decree(["apply", "--config", cluster.configuration] + endpoint)
            cluster.kill([cluster.nodes[0]])
            cluster.expect(cluster.insist("GET", "a", at: 2).text == "alone", "the new nodes lack the key")
        }
    }

    @Test(.timeLimit(.minutes(4))) func restoreWithOutdatedClusterFileDetectsMissingSplitShard() async throws {
        try await withCluster { cluster in
            try cluster.startAlone()
            try cluster.grow()
            try cluster.apply(shards: "  all: { keys: ..m }\n  high: { keys: m.., from: all, nodes: [dc2] }")
            cluster.kill(cluster.nodes)
            let data = cluster.data(of: cluster.nodes[0])
            try FileManager.default.removeItem(atPath: data + "/cluster.map/copy.json")
            let said = try cluster.decree(
                ["restore", "--from", data, "--config", cluster.firstFile, "--out", data + ".saved"], endsWith: 78)
            cluster.expect(said.contains("no table has the keys"), said)
        }
    }
}

extension Cluster {
    private static let oneShard = "  all: { keys: \"*\" }"

    /// The path of the original cluster file, which lists only the first node.
    fileprivate var firstFile: String { directory + "/first.yaml" }

    fileprivate func writeFirstFile(_ node: String) throws {
        for path in [firstFile, configuration] {
            try "cluster: chaos\nnodes:\n\(node)\nshards:\n\(Self.oneShard)\n".write(toFile: path, atomically: true, encoding: .utf8)
        }
    }

    fileprivate func startAlone() throws {
        try writeFirstFile(line(of: nodes[0]))
        try start(nodes[0])
        insist("SET", "a", "alone")
    }

    fileprivate func grow(_ options: [String] = []) throws {
        try writeConfiguration(shards: Self.oneShard)
        for node in nodes.dropFirst() { try start(node) }
        expect(Deadline(30).wait { nodes.dropFirst().allSatisfy { status($0) != nil } }, "the new nodes do not answer")
        try decree(["apply", "--config", configuration] + options)
    }

    /// Returns the command's output, and the restored value of the key `a`.
    fileprivate func restore(_ sources: [String], as name: String, _ options: [String], endsWith code: Int32 = 0) throws -> (
        said: String, value: String
    ) {
        let out = "\(directory)/\(name)"
        let said = try decree(["restore", "--out", out] + sources.flatMap { ["--from", $0] } + options, endsWith: code)
        return (said, try succeed("sql", out, "SELECT value FROM strings WHERE key = 'a'"))
    }
}
