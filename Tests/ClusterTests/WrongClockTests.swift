import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    @Suite("loses nothing to a clock that was ahead", .serialized, .enabled(if: Program.path(of: "cc") != nil, "no C compiler"))
    struct WrongClocks {
        @Test(.timeLimit(.minutes(3))) func keyWithTTLIsNotMovedBetweenShardsWithDifferentClocks() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"..m\" }\n  b: { keys: \"m..\" }")) { cluster in
                try cluster.startAhead()
                cluster.insist("SET", "a", "1", "EX", "600")
                cluster.kill(cluster.nodes)
                try cluster.startAll()
                cluster.insist("SET", "x", "1", "EX", "600")
                cluster.insist("MSET", "a2", "1", "x2", "1")
                let renamed = try RESPClient.ask(cluster.nodes[0].client, ["RENAME", "x", "b"])
                cluster.expect(renamed.shown.contains("RESETCLOCK") && cluster.insist("GET", "x").text == "1", "RENAME: \(renamed.shown)")

                let (saved, single) = (cluster.directory + "/saved", cluster.directory + "/single.yaml")
                try cluster.succeed("backup", "--endpoint", "\(cluster.nodes[0].client)", "--out", saved)
                try cluster.writeConfiguration(shards: "  all: { keys: \"*\" }", to: single)
                let said = try cluster.decree(["restore", "--from", saved, "--config", single, "--out", saved + ".one"], endsWith: 78)
                cluster.expect(said.contains("RESETCLOCK"), "the restore says: \(said)")

                cluster.insist("DECREE", "RESETCLOCK")
                cluster.insist("RENAME", "x", "b")
                cluster.expect(cluster.insist("GET", "b").text == "1", "the renamed key is gone")
            }
        }

        @Test(.timeLimit(.minutes(3))) func pointInTimeRestoreFailsIfWritesHaveFutureTimestamps() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
                try cluster.startAll()
                cluster.insist("SET", "early", "1")
                cluster.kill(cluster.nodes)
                try cluster.startAhead()
                cluster.insist("SET", "stamped-too-late", "1")
                cluster.kill(cluster.nodes)
                let source = ["--from", cluster.data(of: cluster.nodes[0]), "--config", cluster.configuration]
                let restore = ["restore", "--until", "0s ago", "--out", cluster.directory + "/out"] + source
                let said = try cluster.decree(restore, endsWith: 78)
                cluster.expect(said.contains("name a command with --before"), said)
                _ = try cluster.decree(restore + ["--allow-missing-writes"], endsWith: 0)
            }
        }

        @Test(.timeLimit(.minutes(3))) func continuousBackupRestoresWritesWithFutureTimestamps() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
                try cluster.startAll()
                _ = try cluster.startFollower().killAndWait()
                cluster.kill(cluster.nodes)
                try cluster.startAhead()
                cluster.insist("SET", "stamped-too-late", "1")
                cluster.kill(cluster.nodes)
                try cluster.startAll()
                let follower = try cluster.startFollower()
                let instant = "\(Date().timeIntervalSince1970)"
                cluster.awaitFollower()
                _ = follower.killAndWait()
                try cluster.succeed("restore", "--from", cluster.followed, "--until", instant, "--out", cluster.followed + ".out")
                let found = try cluster.succeed("sql", cluster.followed + ".out", "SELECT key FROM strings")
                cluster.expect(found == "stamped-too-late\n", "the restore has \(found)")
            }
        }

        @Test(.timeLimit(.minutes(3)))
        func futureDatedBackupGenerationDoesNotHideNewerOne() async throws {
            try await withCluster(try Cluster(nodeCount: 1, shards: "  a: { keys: \"*\" }")) { cluster in
                try cluster.startAhead()
                _ = try cluster.startFollower().killAndWait()
                let (future, aside) = (cluster.generations[0], cluster.directory + "/aside")
                try FileManager.default.moveItem(atPath: future, toPath: aside)
                cluster.kill(cluster.nodes)
                try cluster.startAll()
                cluster.insist("SET", "late", "1")
                _ = try cluster.startFollower().killAndWait()
                try FileManager.default.moveItem(atPath: aside, toPath: future)
                let said = try cluster.succeed("restore", "--from", cluster.followed, "--out", cluster.followed + ".out")
                let found = try cluster.succeed("sql", cluster.followed + ".out", "SELECT key FROM strings")
                cluster.expect(found == "late\n" && !said.contains("BEGUN AGAIN"), "the restore has \(found), and says: \(said)")
            }
        }
    }
}

extension Cluster {
    /// Starts all nodes with wall clocks that are two days ahead.
    fileprivate func startAhead() throws {
        let prefix = try clockAhead(milliseconds: 2 * 24 * 3_600_000)
        for node in nodes { try start(node, with: prefix + command(node)) }
    }

    /// The command prefix that sets a process's wall clock ahead.
    func clockAhead(milliseconds: Int) throws -> [String] {
        try preloading(
            """
            #include <sys/syscall.h>
            #include <time.h>
            #include <unistd.h>
            int clock_gettime(clockid_t clock, struct timespec *time) {
                if (syscall(SYS_clock_gettime, clock, time) != 0) return -1;
                long nanoseconds = time->tv_nsec + (clock == CLOCK_REALTIME ? \(milliseconds)L * 1000000 : 0);
                time->tv_sec += nanoseconds / 1000000000;
                time->tv_nsec = nanoseconds % 1000000000;
                return 0;
            }
            """)
    }
}
