package import ClusterFile
import Foundation
import Processes
import Sharding

/// Starts three nodes on this machine, and watches them until Ctrl-C.
package enum DemoCluster {
    package static let portRange = 1...65_333

    package static func run(directory: String, firstPort: Int) async throws(ExitFailure) {
        let layout = try DemoLayout(directory: directory, port: firstPort)
        let events = DemoEvents()
        let servers: LocalCluster<Int> = LocalCluster()
        let input: Pipe = Pipe()
        // A node that inherited the writing end would keep its own input open.
        _ = fcntl(input.fileHandleForWriting.fileDescriptor, F_SETFD, FD_CLOEXEC)
        let nodes: [DemoNode] = layout.cluster.nodes.map {
            DemoNode(description: $0, layout: layout, events: events.sink, servers: servers, input: input)
        }
        for node in nodes { try node.start() }
        nodes.waitUntilServing()
        show(welcome(layout, nodes))
        events.listen()
        loop: for await event in events.stream {
            switch event {
            case .interrupted: break loop
            case .ended(let text): show(text)
            case .typed(let line): show(try nodes.restart(typed: line))
            }
        }
        show("\nStopping…")
        servers.stop(nodes.map(\.index), seconds: 10)
    }

    private static func show(_ text: String?) {
        if let text { StandardOutput.write(lines: text + "\n") }
    }

    private static func welcome(_ layout: DemoLayout, _ nodes: [DemoNode]) -> String {
        let ports = nodes.map(\.description.client.port)
        let first = nodes[0]
        let shard = layout.cluster.shards[0].name
        // A demo of an earlier release has no such port.
        let page = first.description.http.map { "\nSee the whole cluster live: http://\($0)/\n" } ?? ""
        let lines = nodes.map { node in
            let state = node.isRunning ? "pid \(node.processID ?? 0)" : "did not start"
            return "  \(node.description.datacenter)  \(node.description.name)  redis-cli -p \(node.description.client.port)   \(state)\n"
        }
        let heading = nodes.allSatisfy(\.isRunning) ? "Three datacenters are up" : "Not every datacenter came up: see the logs"
        return """
            \(heading), in \(layout.directory)/ (cluster.yaml, each node's data and log):

            \(lines.joined())\(page)
            Every node takes every key. In another shell:
              redis-cli -p \(ports[0]) SET a:1 hello
              redis-cli -p \(ports[ports.count - 1]) GET a:1
              redis-cli -p \(ports[ports.count - 1]) SET b:1 world
              sqlite3 \(layout.data(of: first.description))/\(shard)/ledger.sqlite 'SELECT * FROM log_entries'
              \(CommandLine.arguments[0]) status --endpoint \(first.description.client)
              kill -9 \(first.processID ?? 0)      kills \(first.description.datacenter); type 1 and Enter here to start it again

            Ctrl-C stops all three; what was acknowledged stays in \(layout.directory)/.
            """
    }
}
