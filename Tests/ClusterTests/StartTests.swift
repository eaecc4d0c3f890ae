import DecreeProcesses
import DecreeRESP
import DecreeSQLite
import Foundation
import Testing

extension ClusterTests {
    @Test(.timeLimit(.minutes(2))) func firstStartWaitsForAllMembersAndReportsMissingOnes() async throws {
        try await withCluster { cluster in
            let (present, absent) = (cluster.nodes.dropLast(), cluster.nodes[2])
            for node in present { try cluster.start(node) }
            for node in present {
                let saysSo = Deadline(30).wait {
                    cluster.status(node)?.shards.allSatisfy { $0.waitingFor == [absent.name] } ?? false
                }
                cluster.expect(saysSo, "\(node.name) does not wait for \(absent.name): \(String(describing: cluster.status(node)))")
                cluster.expect(cluster.logText(of: node).contains(absent.name), "\(node.name) says nothing: \(cluster.lastLines(node))")
                let reply = try RESPClient.ask(node.client, ["SET", "a:early", "1"], seconds: 20)
                guard case .error(let text) = reply, text.hasPrefix("UNAVAILABLE") else { return cluster.fail("SET said \(reply)") }
            }
            try cluster.start(absent)
            cluster.waitUntilServing(seconds: 60)
        }
    }

    @Test(.timeLimit(.minutes(2))) func staleWALIndexAfterCrashLosesNoCommit() async throws {
        try await withCluster(try Cluster(nodeCount: 1, shards: "  all: { keys: '*' }")) { cluster in
            let node = cluster.nodes[0]
            let (ledger, copy) = (cluster.data(of: node) + "/all/ledger.sqlite", cluster.directory + "/index")
            try cluster.startAll()
            cluster.insist("SET", "count", "1")
            let reader = try Connection(path: ledger, access: .readOnly, busyTimeout: 10_000)
            try reader.execute("SELECT 1 FROM sqlite_schema")
            // This process would lose the reader's lock if it closed the file itself.
            _ = try Program.run(["cp", ledger + "-shm", copy])
            for _ in 1...4 { cluster.insist("INCR", "count") }
            cluster.kill([node])
            _ = try Program.run(["dd", "if=\(copy)", "of=\(ledger)-shm", "conv=notrunc"])
            try cluster.start(node)
            cluster.expect(cluster.insist("GET", "count").text == "5", "acknowledged writes are lost")
            try reader.execute("SELECT 1 FROM sqlite_schema")
        }
    }

    @Test(.timeLimit(.minutes(2))) func wipedReplicaIsNotAMemberAndOthersKeepServing() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let (wiped, others) = (cluster.nodes[2], Array(cluster.nodes.dropLast()))
            _ = try RESPClient.ask(others[0].client, ["SET", "a:kept", "value"])
            cluster.kill([wiped])
            try FileManager.default.removeItem(atPath: cluster.data(of: wiped))
            try cluster.start(wiped)
            let isNotMember = Deadline(30).wait {
                cluster.status(wiped)?.shards.allSatisfy { $0.role == "stranger" } ?? false
            }
            cluster.expect(isNotMember, "the wiped node says \(String(describing: cluster.status(wiped)))")
            let isSaid = cluster.logText(of: wiped).contains("is not a member of its group")
            cluster.expect(isSaid, "its log does not say so:\n\(cluster.lastLines(wiped))")
            cluster.waitUntilServing(others)
            cluster.expect(try RESPClient.ask(others[1].client, ["GET", "a:kept"]).text == "value", "the value is gone")

            // The two other nodes are a majority. If the vote of the wiped node counted, the shards would continue after one of them is
            // killed.
            cluster.kill([others[1]])
            let reply = try RESPClient.ask(others[0].client, ["SET", "a:kept", "other"], seconds: 20)
            guard case .error = reply else { return cluster.fail("a stranger's vote was counted: SET said \(reply)") }
            try cluster.start(others[1])
            cluster.waitUntilServing(others)
        }
    }

    @Test(.timeLimit(.minutes(2))) func missingTableIsRebuiltAndLogged() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let node = cluster.nodes[2]
            // Waits until the ledgers record a chosen slot. Before that, an empty table is correct, so a missing one would not be reported.
            let knows = Deadline(30).wait {
                let output = try? Program.run([DecreeExecutable.path, "inspect", cluster.data(of: node)]).output
                let chosen = output?.split(separator: "\n").filter { $0.contains("chosen up to") } ?? []
                return !chosen.isEmpty && chosen.allSatisfy { $0.split(separator: " ").last != "0" }
            }
            cluster.expect(knows, "its ledgers do not say that anything is chosen")
            cluster.kill([node])
            let table = try #require(cluster.databases(of: node).first { $0.contains("/shard1/table") })
            for companion in ["", "-wal", "-shm"] { try FileManager.default.removeItem(atPath: table + companion) }
            try cluster.start(node)
            cluster.waitUntilServing()
            let line = "shard1: \(table) is missing; it is made again, from the log"
            cluster.expect(cluster.logText(of: node).contains(line), "no '\(line)':\n\(cluster.lastLines(node))")
        }
    }

    @Test(.timeLimit(.minutes(2))) func aSecondProcessOnTheSameDirectoryIsRefused() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            // The same node and directory, but other addresses: only the directory is in use.
            let other = try Cluster()
            defer { _ = other.close() }
            let command = other.command(other.nodes[0], data: cluster.data(of: cluster.nodes[0]))
            try expectOneLine(of: command, containing: "in use", cluster)
            cluster.waitUntilServing()
        }
    }

    @Test(.timeLimit(.minutes(2))) func startWithPortInUseFailsWithOneLineError() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            for (address, name) in [(node.client, "client"), (node.peer, "peer")] {
                let listener = try Listener(address)
                try expectOneLine(of: cluster.command(node), containing: "\(address.port)", cluster)
                listener.close()
                cluster.expect(!cluster.logText(of: node).contains("Fatal"), "the \(name) port")
            }
        }
    }

    /// A node behind NAT: others reach it at an address that its machine does not have.
    @Test(.timeLimit(.minutes(2))) func nodeBehindNATBindsItsListenAddress() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            // The address belongs to a range for documentation. The cluster has no other node, so nothing connects to it.
            func write(_ listen: String) throws {
                let addresses = "peer: 203.0.113.5:\(node.peer.port), client: 203.0.113.5:\(node.client.port)\(listen)"
                let text = "cluster: one\nnodes: { \(node.name): { datacenter: D, \(addresses) } }\nshards: { all: { keys: \"*\" } }\n"
                try (text + Cluster.openAccess).write(toFile: cluster.configuration, atomically: true, encoding: .utf8)
            }
            try write("")
            let refused = cluster.command(node, data: cluster.directory + "/refused")
            try expectOneLine(of: refused, containing: "add 'listen: 0.0.0.0' to the node", cluster)
            try write(", listen: localhost")
            try cluster.start(node)
            let isServing = Deadline(30).wait { (try? RESPClient.ask(node.client, ["SET", "a", "1"])) == .ok }
            cluster.expect(isServing, "it does not serve:\n\(cluster.lastLines(node))")
        }
    }

    @Test(.timeLimit(.minutes(2))) func aDirectoryOfAnotherNodeIsRefused() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.kill(cluster.nodes)
            try expectOneLine(of: cluster.command(cluster.nodes[1], data: cluster.data(of: cluster.nodes[0])), containing: "dc1", cluster)
            try cluster.startAll()
            cluster.waitUntilServing()
        }
    }

    /// A thread's stack has the size of `ulimit -s`, so `ulimit -v` limits the threads. Unlike `ulimit -u`, that also applies to root.
    @Test(.timeLimit(.minutes(2)), arguments: [0, 3, 8, 12]) func startWithoutEnoughThreadsFailsWithOneLine(threads: Int) async throws {
        try await withCluster { cluster in
            let limits = "ulimit -s \(4 << 20); ulimit -v \((4 * threads + 3) << 20)"
            let command = ["sh", "-c", "\(limits); exec \"$0\" \"$@\""] + cluster.command(cluster.nodes[0])
            try expectOneLine(of: command, containing: "no thread could be started", cluster)
        }
    }

    @Test(.timeLimit(.minutes(2))) func startWithLowFileDescriptorLimitAdvisesRaisingIt() async throws {
        try await withCluster { cluster in
            for limit in [12, 16, 20] {
                let command = ["sh", "-c", "ulimit -n \(limit); exec \"$0\" \"$@\""] + cluster.command(cluster.nodes[0])
                try expectOneLine(of: command, containing: "too many open files; raise its limit", cluster)
            }
        }
    }

    /// Expects the command to end by itself, with a failure and one line that gives the reason.
    private func expectOneLine(of command: [String], containing text: String, _ cluster: Cluster) throws {
        let (ending, output) = try Program.run(command, seconds: 20)
        cluster.expect(ending != .exited(0) && ending != .signaled(SIGKILL), "\(command.joined(separator: " ")) ended with \(ending)")
        let complaints = output.split(separator: "\n").filter { $0.hasPrefix("decree: ") }
        cluster.expect(complaints.count == 1 && complaints[0].contains(text), "no line with '\(text)': \(output)")
    }
}

/// Occupies a port, as another program would.
struct Listener {
    private let descriptor: Int32

    init(_ address: SocketAddress) throws {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        let isListening = address.with { bind(descriptor, $0, $1) } == 0 && listen(descriptor, 1) == 0
        self.descriptor = descriptor
        if !isListening {
            close()
            throw HarnessFailure(description: "\(address) is not free")
        }
    }

    func close() {
        _ = Foundation.close(descriptor)
    }
}
