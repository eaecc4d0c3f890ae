import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Suite("bears what only a real file system does", .serialized, .enabled(if: canMountImages, "needs root, loop devices and mkfs.ext4"))
    struct RealDiskTests {
        private static let shard: String = #"  shard1: { keys: "*" }"#

        /// Runs `body` with a node whose directory is a small file system.
        private func withSmallDisk(_ body: @escaping @Sendable (Cluster, Cluster.Node) throws -> Void) async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: Self.shard, settings: "limits: { disk-reserve: 4MiB }")) { cluster in
                defer { _ = try? runShell("umount --lazy dc1", in: cluster.directory) }
                try runShell("mkdir -p dc1; mount -t tmpfs -o size=48m,nr_inodes=200 tmpfs dc1", in: cluster.directory)
                try cluster.startServing(seconds: 30)
                cluster.insist("SET", "a", "1")
                cluster.expect(Deadline(30).wait { access(cluster.directory + "/dc1/RESERVE", F_OK) == 0 }, "there is no reserve")
                try body(cluster, cluster.nodes[0])
            }
        }

        @Test(.timeLimit(.minutes(3))) func backupReportsLackOfInodesAndNodeKeepsServing() async throws {
            try await withSmallDisk { cluster, node in
                try runShell("cd dc1; touch $(seq -f other.%g 200) || true", in: cluster.directory)
                let backup = ["backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/backup"]
                let refusal = try cluster.decree(backup, endsWith: 69)
                cluster.expect(refusal.contains("more files (inodes)"), refusal)
                cluster.insist("SET", "a", "2")
                try runShell("rm dc1/other.*", in: cluster.directory)
                try cluster.decree(backup)
            }
        }

        @Test(.timeLimit(.minutes(3))) func nodeWithEmptyLockFileStartsOnFullDisk() async throws {
            try await withSmallDisk { cluster, node in
                _ = cluster.terminate(node)
                try runShell(": >dc1/LOCK; head -c 48M /dev/zero >dc1/other || true", in: cluster.directory)
                try cluster.start(node)
                cluster.expect(cluster.insist("GET", "a").text == "1", "the key is not served")
                cluster.insist("DEL", "a")
            }
        }

        @Test(.timeLimit(.minutes(5)), arguments: mountableFileSystems) func fullDiskAllowsOnlyReadsAndDeletes(kind: String) async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: Self.shard, settings: "limits: { disk-reserve: 16MiB }")) { cluster in
                let node = cluster.nodes[0]
                defer { _ = try? runShell("umount --lazy dc1", in: cluster.directory) }
                try runShell("mkdir dc1; truncate -s 300M image; mkfs.\(kind) -q image; mount -o loop image dc1", in: cluster.directory)
                try cluster.startServing()
                for key in ["kept", "1", "2"] { cluster.insist("SET", key, "1") }
                cluster.expect(Deadline(30).wait { access(cluster.directory + "/dc1/RESERVE", F_OK) == 0 }, "there is no reserve")
                try runShell("head -c 300M /dev/zero >dc1/other || sync -f dc1", in: cluster.directory)
                for round in 1...2 {
                    let isRefused = Deadline(60).wait { (try? RESPClient.ask(node.client, ["SET", "a", "1"]))?.errorCode == "DISKFULL" }
                    cluster.expect(isRefused, cluster.lastLines(node))
                    cluster.expect(cluster.insist("GET", "kept").text == "1", "the key is not served")
                    cluster.expect(cluster.insist("DEL", "\(round)") == .integer(1), "the key is not deleted")
                    cluster.kill([node])
                    try cluster.start(node)
                }
                try runShell("rm dc1/other; sync -f dc1", in: cluster.directory)
                cluster.expect(Deadline(60).wait { (try? RESPClient.ask(node.client, ["SET", "a", "1"])) == .ok }, cluster.lastLines(node))
            }
        }

        @Test(.timeLimit(.minutes(3))) func nodeStartsWhenParentDirectoryIsUnreadable() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: Self.shard)) { cluster in
                try runShell("mkdir dc1; chown 1 .; chmod 711 .", in: cluster.directory)
                let withoutPrivileges = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"]
                try cluster.start(cluster.nodes[0], with: withoutPrivileges + cluster.command(cluster.nodes[0]))
                cluster.insist("SET", "a", "1")
            }
        }

        /// A copy of a mounted image contains what a power cut would leave.
        @Test(.timeLimit(.minutes(3))) func newAndRenewedCertificatesSurviveAPowerCut() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: Self.shard)) { cluster in
                defer { _ = try? runShell("umount --lazy disk after", in: cluster.directory) }
                try runShell("mkdir disk after; mkfs.ext4 -q image 8M; mount -o loop,commit=300 image disk", in: cluster.directory)
                for _ in 1...2 {
                    try cluster.succeed("certificates", "--config", cluster.configuration, "--out", cluster.directory + "/disk/new/tls")
                    try runShell("cp image cut; mount -o loop cut after; diff -r disk after; umount after; rm cut", in: cluster.directory)
                }
            }
        }
    }
}

private let mountableFileSystems: [String] = ["ext4", "xfs", "btrfs"].filter { kind in
    let script = """
        image=$(mktemp); trap 'rm "$image"' EXIT
        truncate -s 300M "$image"; mkfs.\(kind) -q "$image"; unshare -m mount -o loop "$image" .
        """
    return (try? runShell(script, in: NSTemporaryDirectory())) != nil
}

private let canMountImages: Bool = mountableFileSystems.contains("ext4")

private func runShell(_ script: String, in directory: String) throws {
    let result = try Program.run(["sh", "-ec", #"cd "$0"; "# + script, directory])
    guard result.ending == .exited(0) else { throw HarnessFailure(description: "\(script): \(result)") }
}
