import DecreeProcesses
import DecreeRESP
import Foundation
import Testing

extension ClusterTests {
    private static let manyShards = (10..<34).map { "  s\($0): { keys: 'k\($0)*' }" }.joined(separator: "\n")

    @Test(.timeLimit(.minutes(2))) func startReportsItsPhasesInLogStatusAndMetrics() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  all: { keys: '*' }")) { cluster in
            let node = cluster.nodes[0]
            try cluster.startServing()
            let line = /has started in \d+ ms: process \d+ ms, opening \d+ ms, migration 0 ms, checks \d+ ms, replay \d+ ms, election [1-9]/
            cluster.expect(Deadline(30).wait { cluster.logText(of: node).contains(line) }, cluster.lastLines(node))
            cluster.expect(
                try cluster.succeed("status", "--all", "--endpoint", "\(node.client)").contains(line),
                "decree status --all lacks the phases")
            let metrics = HTTPClient.get("/metrics", from: node.http)?.body ?? ""
            cluster.expect(metrics.contains(#"decree_start_phase_seconds{phase="catching up"} "#), "the metrics lack the phases")
        }
    }

    @Test(.timeLimit(.minutes(3))) func nodeWithManyShardsServesWhileOneIsLockedAndIsReadyOnceAllAreOpen() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.manyShards)) { cluster in
            let (node, manager) = (cluster.nodes[0], try NotifySocket(name: cluster.directory + "/notify"))
            try cluster.startAll()
            for number in 10..<34 { cluster.insist("SET", "k\(number)", "\(number)") }
            cluster.kill([node])
            let shell = try Shell("/usr/bin/sqlite3", cluster.data(of: node) + "/s11/ledger.sqlite")
            _ = try shell.row("BEGIN IMMEDIATE; SELECT 1;")

            try cluster.start(node, with: ["env", "NOTIFY_SOCKET=\(manager.name)"] + cluster.command(node))
            cluster.expect(cluster.insist("GET", "k33").text == "33", "the last shard does not answer")
            let gate = HTTPClient.get("/in-service", from: node.http)
            cluster.expect(gate?.status != 200, "it is in service with a replica that is not open")
            try shell.leave()
            cluster.expect(manager.lines(through: "READY=1").contains("READY=1"), "it never says that it is ready")
            for number in 10..<34 { cluster.expect(cluster.insist("GET", "k\(number)").text == "\(number)", "k\(number) is lost") }
        }
    }

    @Test(.timeLimit(.minutes(3))) func backupRightAfterAStartWaitsForUnopenedReplicas() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.manyShards)) { cluster in
            let node = cluster.nodes[0]
            try cluster.startAll()
            cluster.insist("SET", "k33", "1")
            cluster.kill([node])
            try cluster.start(node)
            cluster.expect(Deadline(30).wait(pollMilliseconds: 1) { cluster.status(node) != nil }, cluster.lastLines(node))
            try cluster.succeed("backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/backup")
        }
    }

    @Test(.timeLimit(.minutes(3))) func nodeWithManyShardsStillRefusesAFileThatWouldHideAKey() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: Self.manyShards)) { cluster in
            let node = cluster.nodes[0]
            try cluster.startAll()
            cluster.insist("SET", "k33z", "1")
            _ = cluster.terminate(node)
            try cluster.writeConfiguration(shards: Self.manyShards.replacing("'k33*'", with: "'k33..k33m'"))
            let ending = try cluster.start(node).wait(seconds: 60)
            cluster.expect(ending != nil && cluster.logText(of: node).contains("s33 has the key"), cluster.lastLines(node))
        }
    }

    @Test(.timeLimit(.minutes(2))) func connectionToInheritedSocketWaitsUntilTheNodeStarts() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  all: { keys: '*' }")) { cluster in
            let node = cluster.nodes[0]
            // Like systemd, this holds the socket. It starts the node twice, each time only after a client has connected.
            let manager = """
                import os, select, socket, subprocess, sys
                listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
                os.dup2(listener.fileno(), 3)
                for _ in range(2):
                    select.select([listener], [], [])
                    subprocess.run(["sh", "-c", 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"', "sh"] + sys.argv[2:], pass_fds=[3])
                """
            func startManager(port: UInt16) throws {
                try cluster.start(node, with: ["python3", "-c", manager, "\(port)"] + cluster.command(node))
            }
            try startManager(port: node.client.port)
            cluster.insist("SET", "a", "1")
            guard let first = cluster.status(node)?.processID else { return cluster.fail("it has no status") }
            kill(first, SIGKILL)
            cluster.expect(Deadline(30).wait { kill(first, 0) != 0 }, "it does not end")
            cluster.expect(try RESPClient.ask(node.client, ["GET", "a"], seconds: 60).text == "1", "the waiting client is not answered")
            if let second = cluster.status(node)?.processID { kill(second, SIGTERM) }
            cluster.expect(cluster.process(node)?.wait(seconds: 30) == .exited(0), cluster.lastLines(node))

            try startManager(port: node.peer.port)
            let isRefused = Deadline(30).wait {
                _ = try? RESPClient(node.peer, seconds: 1)
                return cluster.process(node)?.poll() != nil
            }
            cluster.expect(isRefused && cluster.logText(of: node).contains("this node does not serve at"), cluster.lastLines(node))
        }
    }
}
