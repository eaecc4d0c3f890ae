import DecreeBench
import DecreeFuzzing
import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation
import Synchronization
import Testing

extension ClusterTests {
    @Suite("loses nothing to damage", .serialized)
    struct Damaged {
        /// A log this short is compacted soon, so that a new replica needs a snapshot.
        private static let shortLog: String = "limits: { log-slots: 1024, log-bytes: 16MiB, disk-reserve: 8MiB }"

        @Test(.timeLimit(.minutes(5)), arguments: Damage.selected) func aDamagedNodeLosesNothingAndVotesAgain(damage: Damage) async throws {
            try await withCluster(try Cluster(shards: CheckedCluster.shard, settings: Self.shortLog)) { cluster in
                let checked = try CheckedCluster(starting: cluster)
                let files = ReplicaFiles(cluster: cluster, node: checked.victim)
                cluster.expect(try checked.write(1500), "no writes")
                if damage.testDescription.hasPrefix("snapshot") || damage.testDescription.hasPrefix("random") {
                    // A node keeps the snapshot that it makes for a backup.
                    try checked.expectNothingLost()
                    let backup = ["backup", "--endpoint", "\(files.node.client)", "--out", cluster.directory + "/backup"]
                    cluster.expect(try Program.run([DecreeExecutable.path] + backup).ending == .exited(0), "no backup")
                }
                for kind in ReplicaFiles.Kind.allCases { try files.saveCopy(of: kind) }
                cluster.expect(try checked.write(300), "no writes")
                if damage.moment == .stopped { cluster.expect(cluster.terminate(files.node) == .exited(0), "it does not stop") }
                if damage.moment == .killed { cluster.kill([files.node]) }
                try damage.apply(files)
                cluster.expect(try checked.write(100), "the others do not go on")
                if damage.moment == .running {
                    cluster.expect(cluster.process(files.node)?.wait(seconds: 30) != nil, "it goes on writing to a deleted file")
                } else {
                    try cluster.start(files.node)
                }
                try checked.recover()
            }
        }

        /// The damages that are tried by default: one for each way in which a node or a tool can react.
        private static let usualDamages = [
            "1 stopped a/ledger.sqlite: missing", "1 killed a/ledger.sqlite: a bit of log_segments.position", "1 killed a: missing",
            "1 killed a/ledger.sqlite-wal: missing", "1 stopped a/table-000001.sqlite: older", "1 killed cluster.map/copy.json: bit",
            "1 killed a/table-000001.sqlite: a bit of key_values.value", "1 killed b/table-000001.sqlite: a bit of state.applied_up_to",
            "3 killed a/ledger.sqlite: a bit of log_segments.position", "3 killed a/table-000001.sqlite: a bit of key_values.value",
            "1 killed a/table-000001.sqlite: older", "3 killed cluster.map/users.json: missing", "1 plain backup.json: bit",
            "1 plain a.sqlite: older", ".jsonl: bit", "1 killed a/ledger.sqlite-wal: older", "1 killed a/table-000001.sqlite-wal: older",
            "1 killed a/table-000001.sqlite: a bit of state.node_id",
        ]

        /// `DECREE_DAMAGES` selects all damages, and `DECREE_DAMAGED` those whose names match a pattern.
        @Test(
            .timeLimit(.minutes(120)), arguments: [(1, ["killed", "stopped"]), (3, ["killed", "stopped"]), (1, ["plain", "followed"])])
        func damageToAnyFileIsRepairedOrReported(nodeCount: Int, folders: [String]) async throws {
            try await withCluster(try Specimen.cluster(nodeCount: nodeCount)) { origin in
                let specimen = try Specimen(origin, withBackups: folders[0] == "plain")
                let all = try folders.flatMap { folder in try Self.damages(of: specimen, folder).map { (folder: folder, damage: $0) } }
                print("\(all.count) damages of \(folders) with \(nodeCount) nodes: DECREE_SEED=\(TestSeeds.first)")
                let open = Mutex(all[...])
                // A trial mostly waits for timers.
                DispatchQueue.concurrentPerform(iterations: 2) { _ in
                    while let (folder, damage) = open.withLock({ $0.popFirst() }) {
                        guard let cluster = try? Specimen.cluster(nodeCount: nodeCount) else { return origin.fail("no directory") }
                        do { try DamageTrial(cluster: cluster, specimen: specimen, folder: folder, damage: damage).run() } catch {
                            cluster.fail("\(error)")
                        }
                        cluster.expect(cluster.crashLines().isEmpty, "\(cluster.crashLines())")
                        for finding in cluster.close() {
                            origin.fail("\(nodeCount) \(folder) \(damage), in \(cluster.directory): \(finding.text)", finding.location)
                        }
                    }
                }
            }
        }

        private static func damages(of specimen: Specimen, _ folder: String) throws -> [FileDamage] {
            let environment = ProcessInfo.processInfo.environment
            let usual = environment["DECREE_DAMAGES"] == nil ? usualDamages.joined(separator: "|") : ""
            let pattern = try Regex(environment["DECREE_DAMAGED"] ?? usual)
            let node = ["plain", "followed"].contains(folder) ? nil : "dc\(specimen.nodeCount)"
            let all = try FileDamage.all(
                in: "\(specimen.directory)/\(folder)/\(node ?? ".")", older: "\(specimen.directory)/older/\(node ?? folder)",
                seed: TestSeeds.first)
            // A stopped node differs from a killed one only in its databases' write-ahead logs.
            return all.filter { folder != "stopped" || $0.path.hasSuffix(".sqlite") && [.missing, .empty, .older].contains($0.kind) }
                .filter { "\(specimen.nodeCount) \(folder) \($0)".contains(pattern) }
        }

        @Test(.timeLimit(.minutes(5))) func nodeReplacementSurvivesKillOfAnyNode() async throws {
            let seed = TestSeeds.first
            print("replacement: DECREE_SEED=\(seed)")
            try await withCluster(try Cluster(shards: CheckedCluster.shard, settings: Self.shortLog)) { cluster in
                let checked = try CheckedCluster(starting: cluster)
                var random = SplitMix64(seed: seed)
                cluster.expect(try checked.write(1500), "no writes")
                try checked.restartEmpty()
                try checked.underLoad { load in
                    let command = try ChildProcess(checked.replaceCommand, standardError: cluster.directory + "/replace.log")
                    defer { command.killAndWait() }
                    for node in (cluster.nodes + [checked.victim]).shuffled(using: &random) {
                        let goal = load.completedCount + 1 + random.number(below: 200)
                        cluster.expect(Deadline(60).wait(pollMilliseconds: 1) { load.completedCount >= goal }, "no writes")
                        cluster.kill([node])
                        try cluster.start(node)
                    }
                    // The command fails while a killed node starts.
                    let votes = try Deadline(120).wait(pollMilliseconds: 200) {
                        let run = try Program.run(checked.replaceCommand, seconds: 90)
                        return run.ending == .exited(0) || run.output.contains("already")
                    }
                    cluster.expect(votes, "it is not replaced:\n\(cluster.lastLines(checked.victim))")
                }
                try checked.expectNothingLost()
                try checked.expectVictimVotes()
            }
        }

        private static var canMount: Bool {
            (try? Program.run(["unshare", "-m", "mount", "-t", "tmpfs", "tmpfs", NSTemporaryDirectory()]))?.ending == .exited(0)
        }

        /// Fills the disk of a follower, then that of the leader, then both.
        @Test(.timeLimit(.minutes(5)), .enabled(if: canMount, "needs the right to mount a file system"))
        func fullDisksLoseNothingAndBlockWritesOnlyIfMajorityIsFull() async throws {
            try await withCluster(try Cluster(shards: CheckedCluster.shard, settings: Self.shortLog)) { cluster in
                defer { for node in cluster.nodes { _ = try? Program.run(["umount", "--lazy", cluster.data(of: node)]) } }
                for disk in cluster.nodes.map(cluster.data) {
                    try FileManager.default.createDirectory(atPath: disk, withIntermediateDirectories: true)
                    let mount = try Program.run(["mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", disk])
                    guard mount.ending == .exited(0) else { return cluster.fail("no file system: \(mount)") }
                }
                let checked = try CheckedCluster(starting: cluster)
                for full in [[2], [0], [0, 2]].map({ $0.map { cluster.nodes[$0] } }) {
                    cluster.expect(Deadline(60).wait { cluster.leader(of: "shard1") == cluster.nodes[0] }, "dc1 does not lead")
                    try checked.underLoad { load in
                        for node in full { try Self.fill(cluster.data(of: node), leaving: 0) }
                        func expectWhileFull(_ what: String, _ condition: () -> Bool) throws {
                            let holds = try Deadline(30).wait {
                                // Refill the disk, since the reserve and compaction free up space. Leave a little for an election.
                                for node in full { try Self.fill(cluster.data(of: node), leaving: 1 << 20) }
                                return condition()
                            }
                            cluster.expect(holds, "with full disks at \(full.map(\.name)): \(what)")
                        }
                        try expectWhileFull("no node notices") { full.allSatisfy { cluster.status($0)?.shard("shard1")?.hasRoom == false } }
                        let goal = load.completedCount + 100
                        try expectWhileFull("writes go on only with a majority") {
                            if full.count == 1 { return load.completedCount >= goal }
                            return (try? RESPClient.ask(cluster.nodes[1].client, ["SET", "a", "1"]))?.errorCode == "DISKFULL"
                        }
                        for node in cluster.nodes {
                            try expectWhileFull("GET fails") { (try? RESPClient.ask(node.client, ["GET", "a:ready:dc1"]))?.text == "yes" }
                            try expectWhileFull("DEL fails") { (try? RESPClient.ask(node.client, ["DEL", "a:none"])) == .integer(0) }
                        }
                        for node in full { unlink(cluster.data(of: node) + "/ballast") }
                        cluster.waitUntilServing(seconds: 60)
                    }
                }
                try checked.expectNothingLost()
            }
        }

        /// Appends to a file until the disk has no more than `bytes` free.
        private static func fill(_ disk: String, leaving bytes: Int) throws {
            let file: Int32 = open(disk + "/ballast", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw HarnessFailure(description: "no ballast in \(disk)") }
            defer { close(file) }
            let zeros = [UInt8](repeating: 0, count: 65_536)
            var room = statvfs()
            while fstatvfs(file, &room) == 0, Int(room.f_bavail) * Int(room.f_frsize) > bytes, write(file, zeros, zeros.count) > 0 {}
        }
    }
}
