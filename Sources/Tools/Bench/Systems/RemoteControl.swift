import DecreeProcesses

/// Runs the user's commands that kill and start the nodes of a running cluster.
final class RemoteControl {
    private typealias Command = (process: ChildProcess, text: String, log: String)

    private static let secondsMax: Double = 120

    private let nodes: RemoteNodes
    private let directory: String
    private var startCommands: [Int: Command] = [:]
    private var killedNodes: Set<Int> = []

    init(_ nodes: RemoteNodes, directory: String) {
        self.nodes = nodes
        self.directory = directory
    }

    /// Kills the nodes together. Throws if a command fails, or a node still answers after it.
    func kill(_ killed: [Int]) throws {
        for node in killed { try startCommands.removeValue(forKey: node).map(Self.waitForSuccess) }
        killedNodes.formUnion(killed)
        for command in try killed.map({ try run(nodes.killCommand($0), for: $0) }) { try Self.waitForSuccess(command) }
        for node in killed where !Deadline(1).wait(pollMilliseconds: 5, until: { !answers(node) }) {
            throw BenchFailure("\(nodes.endpoints[node]) still answers after: \(nodes.killCommand(node))")
        }
    }

    /// Does not wait for the command, which may return only once the node is ready.
    func start(_ node: Int) throws {
        guard killedNodes.remove(node) != nil else { return }
        guard !answers(node) else {
            throw BenchFailure("\(nodes.endpoints[node]) has come back by itself: let --kill keep its service manager from restarting it")
        }
        startCommands[node] = try run(nodes.startCommand(node), for: node)
    }

    /// Throws if a command that starts a node has failed.
    func checkStarts() throws {
        for command in startCommands.values where command.process.poll() != nil { try Self.waitForSuccess(command) }
    }

    /// Starts the nodes that a failed scenario has left down. Returns the problems.
    func restore() -> [String] {
        let results = killedNodes.sorted().map { node in Result { if !answers(node) { try start(node) } } }
        let waits = exchange(&startCommands, with: [:]).values.map { command in Result { try Self.waitForSuccess(command) } }
        killedNodes = []
        return (results + waits).compactMap { if case .failure(let error) = $0 { "\(error)" } else { nil } }
    }

    private func answers(_ node: Int) -> Bool { (try? Server(nodes.endpoints[node], timeout: 0.5).rawReply(to: ["PING"])) != nil }

    private func run(_ text: String, for node: Int) throws -> Command {
        let log = "\(directory)/log\(node + 1)"
        return (try ChildProcess(["/bin/sh", "-c", text], standardError: log), text, log)
    }

    private static func waitForSuccess(_ command: Command) throws {
        switch command.process.wait(seconds: secondsMax) {
        case .exited(0)?: break
        case nil: throw BenchFailure("this command has not returned within \(Text.seconds(secondsMax)): \(command.text)")
        default: throw BenchFailure("this command has failed: \(command.text): \(Cluster.lastLine(command.log))")
        }
    }
}
