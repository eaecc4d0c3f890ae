import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

private let oneShard = "  shard1: { keys: \"*\" }"

/// Simulates a kernel that caches a page only on explicit request. It ignores larger requests, as if its read-ahead budget were spent.
private let kernelThatFetchesNothing = """
    #include <errno.h>
    #include <stdio.h>
    #include <sys/uio.h>
    static char cached[1 << 16];
    static __thread int isUnasked;
    int posix_fadvise(int file, off_t offset, off_t count, int advice) {
        if (count <= 4096) cached[offset / 4096] = 1, isUnasked = 0;
        return 0;
    }
    ssize_t preadv2(int file, const struct iovec *pieces, int count, off_t offset, int flags) {
        if (cached[offset / 4096]) return preadv(file, pieces, count, offset);
        dprintf(2, isUnasked ? "IN VAIN\\n" : "REFUSED\\n");
        isUnasked = 1;
        errno = EAGAIN;
        return -1;
    }
    """

private let withoutHardLinks = """
    #include <errno.h>
    int link(const char *path, const char *other) { errno = EPERM; return -1; }
    int linkat(int folder, const char *path, int otherFolder, const char *other, int flags) { errno = EPERM; return -1; }
    """

extension ClusterTests {
    @Suite("assumes little of its machine", .serialized, .timeLimit(.minutes(3)))
    struct OtherMachineTests {
        @Test(.enabled(if: Program.path(of: "cc") != nil, "no C compiler")) func uncachedReadRequestsItsPageFromTheKernel() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: oneShard)) { cluster in
                let node = cluster.nodes[0]
                try cluster.startServing()
                cluster.insist("SET", "a", "cold")
                cluster.expect(cluster.terminate(node) == .exited(0), "it does not stop")
                try cluster.start(node, with: cluster.preloading(kernelThatFetchesNothing) + cluster.command(node))
                cluster.expect(cluster.insist("GET", "a").text == "cold", "the value is wrong")
                cluster.expect(cluster.logText(of: node).contains("REFUSED"), "no read was cold")
                cluster.expect(!cluster.logText(of: node).contains("IN VAIN"), "it polls for a page that nothing fetches")
            }
        }

        @Test(.enabled(if: Program.path(of: "cc") != nil, "no C compiler")) func passwordOptionWorksWithoutHardLinks() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: oneShard)) { cluster in
                let node = cluster.nodes[0]
                let serve = [DecreeExecutable.path, "serve", "--data", cluster.data(of: node), "--port", "\(node.client.port)"]
                try cluster.start(node, with: serve)
                cluster.insist("SET", "a", "1")
                cluster.kill([node])
                try cluster.script("cp dc1/cluster.yaml first", says: "")
                try cluster.start(node, with: cluster.preloading(withoutHardLinks) + serve + ["--password", "sesame"])
                let isClosed = Deadline(30).wait { (try? RESPClient.ask(node.client, ["GET", "a"]))?.errorCode == "NOAUTH" }
                cluster.expect(isClosed, cluster.lastLines(node))
                try cluster.script("cmp first dc1/cluster.yaml.former", says: "")
            }
        }

        @Test func startWithPortInUseMigratesNoFiles() async throws {
            try await withCluster { cluster in
                try ReleasedFiles.first.unpack("stopped", for: cluster)
                try cluster.script("sha256sum dc1/*/*.sqlite > sums", says: "")
                for address in [cluster.nodes[0].client, cluster.nodes[0].peer] {
                    let listener = try Listener(address)
                    defer { listener.close() }
                    try cluster.script(
                        "decree serve --config cluster.yaml --node dc1 --data dc1", endsWith: 69, says: "\(address) is in use")
                    try cluster.script("sha256sum --check sums", says: "")
                }
            }
        }

        /// Permissions do not apply to root, so a symbolic link to itself produces the read error.
        @Test func unreadableFileIsNotTreatedAsMissing() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: oneShard)) { cluster in
                try cluster.startServing()
                cluster.insist("SET", "a", "kept")
                cluster.insist("ACL", "SETUSER", "app")
                let map = ["held", "copy.json", "users.json"].map { "dc1/cluster.map/\($0)" }
                let hasFiles = Deadline(30).wait { map.allSatisfy { FileManager.default.fileExists(atPath: "\(cluster.directory)/\($0)") } }
                cluster.expect(hasFiles, "the map's files are not written")
                cluster.expect(cluster.terminate(cluster.nodes[0]) == .exited(0), "it does not stop")
                for path in ["dc1/shard1"] + map {
                    try cluster.script("mv \(path) away; ln -s $(basename \(path)) \(path)", says: "")
                    try cluster.script("decree serve --config cluster.yaml --node dc1 --data dc1", endsWith: 74, says: "symbolic links")
                    try cluster.script("decree verify dc1", endsWith: 74, says: "UNCHECKED")
                    try cluster.script("rm \(path); mv away \(path)", says: "")
                }
                try cluster.startServing()
                cluster.expect(cluster.insist("GET", "a").text == "kept", "the key is lost")
            }
        }

        @Test func restoreFailsOnUnreadableBackupGeneration() async throws {
            try await withCluster { cluster in
                try ReleasedFiles.fifth.unpack("followed", for: cluster)
                try cluster.script("ln -s 20990101T000000.000Z followed/", says: "")
                try cluster.script("decree restore --from followed --out saved", endsWith: 74, says: "symbolic links")
            }
        }
    }
}
