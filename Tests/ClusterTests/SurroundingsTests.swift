import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import Foundation
import Testing

/// Tests of what the operating system and its environment do to a node.
extension ClusterTests {
    @Test(.timeLimit(.minutes(2)), arguments: ["/dev/full", "stuck"]) func nodeServesWhenItsLogIsFullOrBlocked(log: String) async throws {
        try await withCluster { cluster in
            let stuck = try StuckPipe(in: cluster.directory)
            let node = cluster.nodes[0]
            let process = try ChildProcess(cluster.command(node), standardError: log == "stuck" ? stuck.path : log)
            defer { process.killAndWait() }
            let answers = Deadline(30).wait { process.poll() != nil || cluster.status(node) != nil }
            guard answers, process.poll() == nil else { return cluster.fail("it does not serve: \(String(describing: process.poll()))") }
            // A second process on the directory must exit too, although it can't log the reason.
            let second = try ChildProcess(cluster.command(node), standardError: log == "stuck" ? stuck.path : log)
            defer { second.killAndWait() }
            let ending = second.wait(seconds: 30)
            cluster.expect(ending == .exited(69), "a second process on its directory: \(String(describing: ending))")
            process.signal(SIGTERM)
            let stop = process.wait(seconds: 30)
            cluster.expect(stop == .exited(0), "on SIGTERM: \(String(describing: stop))")
        }
    }

    @Test(.timeLimit(.minutes(2))) func closedStandardStreamsAreReopenedAsDevNull() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            let command = ["sh", "-c", "exec \"$0\" \"$@\" <&- >&- 2>&-"] + cluster.command(node)
            let process = try ChildProcess(command, standardError: "/dev/null")
            defer { process.killAndWait() }
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not serve")
            let files = try (0...2).map {
                try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(process.processID)/fd/\($0)")
            }
            cluster.expect(Set(files) == ["/dev/null"], "its log goes to \(files)")
        }
    }

    @Test(.timeLimit(.minutes(2))) func nodeSurvivesSIGHUP() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            try cluster.start(node)
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not serve")
            cluster.process(node)?.signal(SIGHUP)
            // If the signal had ended the process, `terminate` would not return a normal exit.
            let ending = cluster.terminate(node)
            cluster.expect(ending == .exited(0), "it ended with \(String(describing: ending))")
        }
    }

    /// The lock file is closed only when the storage is freed, and most parts of a node hold a reference to that storage.
    @Test(.timeLimit(.minutes(2))) func blockedClientDoesNotLeakOldNodeAfterSettingsChange() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let node = cluster.nodes[0]
            let blocked = try RESPClient(node.client, seconds: 30)
            try blocked.send([["BLPOP", "a:jobs", "0"]])
            try cluster.apply(shards: Cluster.usualShards, settings: "request-timeout: 7s")
            let folder = "/proc/\(cluster.process(node)?.processID ?? 0)/fd"
            func lockCount() -> Int {
                ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).count {
                    (try? FileManager.default.destinationOfSymbolicLink(atPath: "\(folder)/\($0)"))?.hasSuffix("/LOCK") == true
                }
            }
            cluster.expect(Deadline(10).wait { lockCount() == 1 }, "LOCK is open \(lockCount()) times")
            withExtendedLifetime(blocked) {}
        }
    }

    @Test(.timeLimit(.minutes(2))) func clientLimitReservesDescriptorsForFilesAndPeers() async throws {
        try await withCluster { cluster in
            let (node, others) = (cluster.nodes[0], Array(cluster.nodes.dropFirst()))
            for other in others { try cluster.start(other) }
            let command = ["sh", "-c", "ulimit -Sn 64; ulimit -Hn 400; exec \"$0\" \"$@\""] + cluster.command(node)
            let process = try cluster.start(node, with: command)
            guard cluster.waitUntilServing(others, seconds: 60) else { return }
            let words = ["CONFIG", "GET", "maxclients"]
            guard case .array(let items) = try RESPClient.ask(node.client, words), let most = items.last?.text.flatMap({ Int($0) }) else {
                return cluster.fail("no maxclients")
            }
            cluster.expect(most >= 100 && most < 400, "maxclients is \(most)")

            let clients = try (0..<most).map { _ in try BlockingSocket(node.client, seconds: 30) }
            let refusals = try (0..<(500 - most)).map { _ in try BlockingSocket(node.client, seconds: 30).answer(to: "PING\r\n") }
            cluster.expect(Set(refusals) == ["-ERR max number of clients reached\r\n"], "the others are told \(Set(refusals))")
            cluster.expect(clients.allSatisfy { $0.answer(to: "PING\r\n") == "+PONG\r\n" }, "one of those that came first is not served")
            // A returning peer can still connect, and a backup can open files.
            cluster.expect(cluster.terminate(others[0]) == .exited(0), "\(others[0].name) does not stop")
            try cluster.start(others[0])
            cluster.waitUntilServing([others[0]])
            let backup = [DecreeExecutable.path, "backup", "--endpoint", "\(node.client)", "--out", cluster.directory + "/backup"]
            cluster.expect(try Program.run(backup).ending == .exited(0), "no backup")
            cluster.expect(process.poll() == nil, "it ended: \(String(describing: process.poll()))")
        }
    }

    @Test(.timeLimit(.minutes(2)), .enabled(if: Program.path(of: "prlimit") != nil, "needs prlimit"))
    func connectionIsAcceptedOnceDescriptorsAreAvailable() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            try cluster.start(node)
            guard Deadline(30).wait(until: { cluster.status(node) != nil }), let process = cluster.process(node) else {
                return cluster.fail("it does not serve")
            }
            let first = try BlockingSocket(node.client, seconds: 30)
            cluster.expect(first.answer(to: "PING\r\n") == "+PONG\r\n", "not served")
            try limitOpenFiles(of: process, to: 0)
            let second = try BlockingSocket(node.client, seconds: 30)
            let isSaid = Deadline(30).wait { cluster.logText(of: node).contains("can't be accepted: Too many open files") }
            cluster.expect(isSaid, "no line says so:\n\(cluster.lastLines(node))")
            cluster.expect(first.answer(to: "PING\r\n") == "+PONG\r\n", "who is connected is not served any more")
            try limitOpenFiles(of: process, to: 500)
            cluster.expect(second.answer(to: "PING\r\n") == "+PONG\r\n", "who has waited is not served")
        }
    }

    private func limitOpenFiles(of process: ChildProcess, to count: Int) throws {
        let (ending, output) = try Program.run(["prlimit", "--pid", "\(process.processID)", "--nofile=\(count):"])
        guard ending == .exited(0) else { throw HarnessFailure(description: "prlimit: \(output)") }
    }

    /// Simulates libfaketime, which sets a variable. That loses the arguments only with a static runtime, so clear them for a dynamic one.
    @Test(.timeLimit(.minutes(2)), .enabled(if: Program.path(of: "clang") != nil, "no C compiler"))
    func commandLineArgumentsSurviveSetenvInPreloadedLibrary() async throws {
        try await withCluster(try Cluster(nodeCount: 1)) { cluster in
            try cluster.script(
                """
                mkdir scratch; echo '__attribute__((weak)) void _swift_stdlib_overrideUnsafeArgvArgc(char **, int);
                __attribute__((constructor)) static void early(void) {
                    static char *none[1];
                    setenv("EARLY", "1", 1);
                    if (_swift_stdlib_overrideUnsafeArgvArgc) _swift_stdlib_overrideUnsafeArgvArgc(none, 0);
                }' > early.c
                clang -shared -fPIC -include stdlib.h early.c -o early.so
                LD_PRELOAD=$PWD/early.so "$program" verify 'not there'
                """, endsWith: 74, says: "not there")
        }
    }
}

extension BlockingSocket {
    /// Sends the text and reads once. Returns an empty string after a failure.
    fileprivate func answer(to text: String) -> String {
        try? send(Array(text.utf8))
        return String(decoding: (try? receive()) ?? [], as: UTF8.self)
    }
}

/// A full pipe whose reader never reads.
private final class StuckPipe {
    let path: String
    private let descriptor: Int32

    init(in directory: String) throws {
        path = directory + "/pipe"
        guard mkfifo(path, 0o600) == 0 else { throw HarnessFailure(description: "no pipe") }
        descriptor = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
        let bytes = [UInt8](repeating: 0, count: 4096)
        while write(descriptor, bytes, bytes.count) > 0 {}
    }

    deinit {
        close(descriptor)
    }
}
