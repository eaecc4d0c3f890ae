import ArgumentParser
import DecreeClusterFile
import DecreeSharding
import Foundation

/// The options that point the recovery benchmark at a running cluster, which may be on other hosts.
struct RemoteOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Measure a running cluster. Give one node's client address, or each node's if its cluster file has others.",
            valueName: "host:port"))
    var endpoint: [String] = []

    @Option(help: ArgumentHelp("With --endpoint: a shell command that kills the node {node} at {host}.", valueName: "command"))
    var kill: String?

    @Option(help: ArgumentHelp("With --endpoint: a shell command that starts that node, and returns.", valueName: "command"))
    var start: String?

    @Flag(help: "With --endpoint: do not ask before nodes are killed.")
    var yes: Bool = false

    /// Asks the cluster for its layout, and returns its driver. Nil without `--endpoint`.
    func driver(on testbed: Testbed) throws -> DecreeDriver? {
        guard !endpoint.isEmpty else {
            try require(kill == nil && start == nil && !yes, "kill, start and yes: only with --endpoint")
            return nil
        }
        guard let kill, let start else { throw BenchFailure.usage("endpoint: give --kill and --start too") }
        for command in [kill, start] {
            try require(command.contains("{node}") || command.contains("{host}"), "kill and start: write {node} or {host} in both commands")
        }
        let given = try endpoint.flatMap { $0.split(separator: ",") }.map { try testbed.reach(String($0)) }
        try require(!given.isEmpty, "endpoint: write host:port")
        let text = try Server(given[0], timeout: 10).ask(["DECREE", "CONFIG"]) ?? []
        let layout = ClusterLayout(file: try ParsedFile(text: String(decoding: text, as: UTF8.self), name: "the file of \(given[0])"))
        let cluster = layout.file.cluster
        let named = Dictionary(try given.map { (try Self.status(of: $0).node, $0) }) { $1 }
        let endpoints = try cluster.nodes.map { try named[$0.name] ?? testbed.reach("\($0.client)") }
        let identity = try Self.status(of: given[0]).map?.identity
        for (node, endpoint) in zip(cluster.nodes, endpoints) {
            let status = try Self.status(of: endpoint)
            guard status.node == node.name, status.map?.identity == identity else {
                throw BenchFailure("\(endpoint) is not the node \(node.name) of this cluster: give each node's address with --endpoint")
            }
        }
        var driver = DecreeDriver(program: testbed.program, port: 0)
        driver.remoteNodes = try RemoteNodes(cluster: cluster.name, names: cluster.nodes.map(\.name), endpoints, kill: kill, start: start)
        driver.loadedShards = try layout.loadedShards { $1.name }
        return driver
    }

    /// Says what is about to happen, and throws unless the user agrees.
    func requireConsent(to nodes: RemoteNodes, scenarios: [Recovery.Scenario], say: (String) -> Void) throws(BenchFailure) {
        say(
            "This kills nodes of the cluster \(nodes.cluster) under load, \(scenarios.contains(.all) ? "also all together" : "one at a time"):"
        )
        for node in nodes.endpoints.indices { say("    \(nodes.killCommand(node))") }
        say("It writes keys that contain decree-bench-, and deletes them. If you interrupt it, keys may be left, and nodes may stay down.")
        guard !yes else { return }
        try require(isatty(STDIN_FILENO) == 1, "nobody can be asked, so nothing has happened: give --yes")
        say("Type yes to begin:")
        try require(readLine() == "yes", "nothing has happened")
    }

    private static func status(of endpoint: Endpoint) throws -> DecreeDriver.Status {
        let answer = try Server(endpoint, timeout: 10).ask(["DECREE", "STATUS"]) ?? []
        guard let status = try? JSONDecoder().decode(DecreeDriver.Status.self, from: Data(answer)) else {
            throw BenchFailure("\(endpoint) does not answer as a node of Decree does")
        }
        return status
    }
}
