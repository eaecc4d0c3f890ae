import DecreeProcesses
import DecreeRESP
import Foundation

/// A cluster as an operator sees it: each node has its own cluster file, and changes go through the command line.
final class Deployment {
    let cluster: Cluster
    let journal = Journal()
    var layout: Layout
    /// The users that `ACL SETUSER` added. Adding the first one also sets the password of `default`.
    var users: [String] = []
    /// The released program, until the upgrade.
    var oldProgram: String?
    /// The nodes that should run and serve. Clients go only to these.
    var up: [Int] = [] { didSet { journal.use(up.map { cluster.nodes[$0].client }) } }
    private var relays: [DelayRelay] = []
    private var pathCount = 0

    static let machineCount = 5
    /// The host of the delaying relays, through which distant peers reach each other.
    private static let relayHost = "127.0.0.2"

    /// The nodes of `readOnly` can't store a newer cluster file, like the systemd service.
    init(_ cluster: Cluster, layout: Layout, isDistant: Bool, readOnly: [Int]) throws {
        self.cluster = cluster
        self.layout = layout
        for node in cluster.nodes where isDistant {
            relays.append(try DelayRelay(from: SocketAddress(host: Self.relayHost, port: node.peer.port), to: node.peer, milliseconds: 30))
        }
        // Permissions do not apply to root. Block the backup copy instead, since a node does not replace a file that it can't copy.
        for node in readOnly {
            try FileManager.default.createDirectory(atPath: file(of: node) + ".former", withIntermediateDirectories: false)
        }
    }

    func close() {
        journal.stop()
        for relay in relays { relay.stop() }
    }

    func name(_ node: Int) -> String { cluster.nodes[node].name }
    func data(of node: Int) -> String { cluster.data(of: cluster.nodes[node]) }
    func file(of node: Int) -> String { data(of: node) + ".yaml" }
    func endpoint(_ node: Int) -> [String] { ["--endpoint", "\(cluster.nodes[node].client)"] }
    func hasEnded(_ node: Int) -> Bool { cluster.process(cluster.nodes[node])?.poll() != nil }

    func newPath(_ name: String) -> String {
        pathCount += 1
        return "\(cluster.directory)/\(name)\(pathCount)"
    }

    // MARK: Nodes

    /// Writes the cluster file. Its short log makes replicas catch up by snapshots.
    func writeFile(to path: String) throws {
        let nodes = cluster.nodes.prefix(layout.nodeCount).enumerated().map { index, node in
            if layout.removedNodes.contains(index) { return "  \(node.name): removed" }
            let distant = "listen: \(node.peer.host), peer: \(Self.relayHost)"
            return relays.isEmpty ? cluster.line(of: node) : cluster.line(of: node).replacing("peer: \(node.peer.host)", with: distant)
        }
        let settings = ["limits: { log-slots: 1000, disk-reserve: 1MiB }", "transport: \(relays.isEmpty ? "udp" : "tcp")", ""]
        let lines = [["cluster: past", "nodes:"], nodes, ["shards:"], layout.shardLines, settings].joined()
        try lines.joined(separator: "\n").write(toFile: path, atomically: true, encoding: .utf8)
    }

    /// Starts the node, and returns once it answers or has exited.
    func start(_ node: Int, options: [String] = []) throws {
        cluster.use(oldProgram, for: cluster.nodes[node])
        let command = cluster.command(cluster.nodes[node], configuration: file(of: node)) + options
        try cluster.start(cluster.nodes[node], with: Self.withPassword + command)
        try wait("\(name(node)) does not start") { hasEnded(node) || ask(node, "PING") != nil }
    }

    /// Starts nodes with the operator's current cluster file.
    func install(_ nodes: [Int]) throws {
        for node in nodes {
            try writeFile(to: file(of: node))
            try start(node)
        }
    }

    func restart(_ node: Int) throws {
        try start(node)
        up = (up + [node]).sorted()
    }

    func kill(_ nodes: [Int]) {
        up.removeAll(where: nodes.contains)
        cluster.kill(nodes.map { cluster.nodes[$0] })
    }

    /// Moves the node's directory away, and returns its new path.
    @discardableResult func takeDisk(of node: Int) throws -> String {
        let path = newPath("\(name(node))-disk")
        try FileManager.default.moveItem(atPath: data(of: node), toPath: path)
        return path
    }

    func ask(_ node: Int, _ words: String..., seconds: Double = 10) -> Reply? {
        try? RESPClient(cluster.nodes[node].client, seconds: seconds).lastReplies([[["AUTH", "default", Journal.password], words]])
            .first
    }

    func wait(_ failure: @autoclosure () -> String, until condition: () throws -> Bool) throws {
        guard try Deadline(90).wait(pollMilliseconds: 100, until: condition) else { throw HarnessFailure(description: failure()) }
    }

    // MARK: The command line

    static let withPassword = ["env", "DECREE_PASSWORD=\(Journal.password)"]

    /// Runs `decree`, and logs the command and its output to `operator.log`.
    func attempt(_ words: [String]) throws -> (succeeds: Bool, output: String) {
        let (ending, output) = try Program.run(Self.withPassword + [oldProgram ?? DecreeExecutable.path] + words, seconds: 300)
        note("$ decree \(words.joined(separator: " "))\n\(output)\(ending)")
        guard case .exited(let code) = ending else { throw HarnessFailure(description: "decree \(words[0]) hangs or crashes: \(output)") }
        return (code == 0, output)
    }

    @discardableResult func run(_ words: [String]) throws -> String {
        let (succeeds, output) = try attempt(words)
        guard succeeds else { throw HarnessFailure(description: "decree \(words[0]) fails: \(output)") }
        return output
    }

    func apply() throws {
        try writeFile(to: cluster.configuration)
        try run(["apply", "--config", cluster.configuration])
    }

    func note(_ text: String) {
        guard let log = fopen(cluster.directory + "/operator.log", "ae") else { return }
        fputs("\(Date().formatted(.iso8601)) \(text)\n", log)
        fclose(log)
    }
}
