import DecreeProcesses
import Foundation
import Synchronization
import Testing

/// Three real `decree serve` processes on one machine, with a directory of their own.
///
/// `withCluster` creates it. The directory is removed at the end, unless something failed: then it stays, and its path is printed.
final class Cluster: Sendable {
    struct Node: Hashable, Sendable {
        let name: String
        let peer: SocketAddress
        let client: SocketAddress
        let http: SocketAddress
        /// Prefix for the node's command line, for example `ip netns exec NAME`.
        let prefix: [String]
    }

    let directory: String
    let nodes: [Node]
    private let servers = LocalCluster<String>()
    private let findings = Mutex<[Finding]>([])
    /// The program that each node runs. Without an entry it is the one that was built together with these tests.
    private let programs = Mutex<[String: String]>([:])

    /// A test failure, kept until it can be recorded as an issue.
    struct Finding: Sendable {
        let text: String
        let location: SourceLocation
    }

    static let usualShards = """
          shard1: { keys: "a*", leader: dc1 }
          shard2: { keys: "b*", leader: dc2 }
        """

    /// Cluster file lines that let nodes listen on non-loopback addresses without a password.
    static let openAccess = "users: |\n  user default on nopass ~* &* +@all\n"

    /// - Parameters:
    ///   - shards: The shards' lines in the cluster file.
    ///   - settings: Further lines of the cluster file.
    convenience init(nodeCount: Int = 3, shards: String = Cluster.usualShards, settings: String = "") throws {
        let ports = FreePorts.pick(3 * nodeCount)
        let nodes = (0..<nodeCount).map { index in
            func address(_ block: Int) -> SocketAddress { SocketAddress(host: "127.0.0.1", port: ports[block * nodeCount + index]) }
            return Node(name: "dc\(index + 1)", peer: address(0), client: address(1), http: address(2), prefix: [])
        }
        try self.init(nodes: nodes, shards: shards, settings: settings)
    }

    init(nodes: [Node], shards: String = Cluster.usualShards, settings: String = "") throws {
        self.nodes = nodes
        directory = FileManager.default.temporaryDirectory.appendingPathComponent("decree-cluster-\(UUID().uuidString.prefix(8))").path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        try writeConfiguration(shards: shards, settings: settings)
    }

    func writeConfiguration(shards: String, settings: String = "", to path: String? = nil) throws {
        let file = """
            cluster: chaos
            nodes:
            \(nodes.map(line).joined(separator: "\n"))
            shards:
            \(shards)
            \(settings)
            """
        try file.write(toFile: path ?? configuration, atomically: true, encoding: .utf8)
    }

    /// The node's line in the cluster file.
    func line(of node: Node) -> String {
        let number = (nodes.firstIndex(of: node) ?? 0) + 1
        return "  \(node.name): { datacenter: Datacenter\(number), peer: \(node.peer), client: \(node.client), http: \(node.http) }"
    }

    /// Runs `decree apply` with these shards, and waits for it to finish.
    func apply(shards: String, settings: String = "") throws {
        let path = directory + "/applied.yaml"
        try writeConfiguration(shards: shards, settings: settings, to: path)
        let (ending, output) = try Program.run([DecreeExecutable.path, "apply", "--config", path, "--wait", "60"], seconds: 180)
        guard ending == .exited(0) else { throw HarnessFailure(description: "decree apply ends with \(ending):\n\(output)") }
    }

    var configuration: String { directory + "/cluster.yaml" }
    func data(of node: Node) -> String { directory + "/" + node.name }
    func log(of node: Node) -> String { directory + "/" + node.name + ".log" }
    func logText(of node: Node) -> String { (try? String(contentsOfFile: log(of: node), encoding: .utf8)) ?? "" }

    /// Notes a failure. It is recorded after the test's thread has ended, because only the test's own task may record issues.
    func fail(_ text: String, _ location: SourceLocation = #_sourceLocation) {
        findings.withLock { $0.append(Finding(text: text, location: location)) }
    }

    var hasFailed: Bool { findings.withLock { !$0.isEmpty } }

    /// Ends all processes, and removes the directory unless there are failures to examine.
    func close() -> [Finding] {
        servers.kill(servers.processes.keys)
        let findings = findings.withLock { $0 }
        if findings.isEmpty && ProcessInfo.processInfo.environment["DECREE_KEEP"] == nil {
            try? FileManager.default.removeItem(atPath: directory)
        } else {
            print("kept for a look: \(directory)")
        }
        return findings
    }

    func expect(_ condition: Bool, _ text: @autoclosure () -> String, _ location: SourceLocation = #_sourceLocation) {
        if !condition { fail(text(), location) }
    }

    func command(_ node: Node, data: String? = nil, configuration: String? = nil) -> [String] {
        let options = ["--config", configuration ?? self.configuration, "--node", node.name, "--data", data ?? self.data(of: node)]
        if let released = programs.withLock({ $0[node.name] }) { return node.prefix + [released, "serve"] + options }
        // Every test runs nodes with two, three and one event loop, whatever the machine.
        let loopCount = ((nodes.firstIndex(of: node) ?? 0) + 1) % 3 + 1
        return node.prefix + [DecreeExecutable.path, "serve", "--event-loops", "\(loopCount)"] + options
    }

    /// Selects the program for the node's next starts. Nil selects the one that was built together with these tests.
    func use(_ program: String?, for node: Node) { programs.withLock { $0[node.name] = program } }

    @discardableResult func start(_ node: Node, with words: [String]? = nil) throws -> ChildProcess {
        let earlier: ChildProcess? = process(node)
        let started: ChildProcess = try servers.start(node.name, words ?? command(node), log: log(of: node))
        if let earlier, earlier.poll() == nil { fail("\(node.name) was started twice") }
        return started
    }

    func startAll() throws {
        for node in nodes { try start(node) }
    }

    /// Kills the nodes with `SIGKILL`. Fails the test if a node had already exited.
    func kill(_ nodes: [Node]) {
        servers.kill(nodes.map(\.name))
        for node in nodes where process(node) != nil {
            let ending: ChildProcess.ExitStatus? = process(node)?.poll()
            expect(ending == .signaled(SIGKILL), "\(node.name) had ended by itself: \(String(describing: ending))\n\(lastLines(node))")
        }
    }

    func pause(_ node: Node) { process(node)?.pause() }
    func resume(_ node: Node) { process(node)?.signal(SIGCONT) }

    /// Sends `SIGTERM`, and returns how the process ended.
    func terminate(_ node: Node, seconds: Double = 30) -> ChildProcess.ExitStatus? {
        process(node)?.signal(SIGTERM)
        return process(node)?.wait(seconds: seconds)
    }

    func process(_ node: Node) -> ChildProcess? { servers.processes[node.name] }

    func lastLines(_ node: Node, _ count: Int = 15) -> String {
        logText(of: node).split(separator: "\n").suffix(count).joined(separator: "\n")
    }
}
