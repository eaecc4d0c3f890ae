import DecreeClient
package import DecreeClusterFile
import DecreeNode
import DecreePaxos
import DecreeProcesses
import DecreeSharding
import Foundation

/// Starts three nodes on this machine, and watches them until Ctrl-C.
package enum DemoCluster {
    package static let portRange = 1...65_333
    /// The allowed values of `--distance`, a round trip in milliseconds. A lease has to outlast a round trip plus a heartbeat interval.
    package static let distanceRange: ClosedRange<Int> = 0...200

    /// Runs the demo. `startRelay` must forward the host's ports to the same ports of 127.0.0.1 until the process ends, and delay the
    /// traffic by half the distance.
    package static func run(
        directory: String, firstPort: Int, distanceMilliseconds distance: Int, startRelay: (_ host: String, _ ports: [Int]) throws -> Void
    ) async throws(ExitFailure) {
        let layout = try DemoLayout(directory: directory, port: firstPort, isRelayed: distance > 0)
        if !layout.relayedPorts.isEmpty {
            do { try startRelay(DemoLayout.relayHost, layout.relayedPorts) } catch {
                throw .unavailable("can't delay the nodes' messages: \(error)")
            }
        }
        let events = DemoEvents()
        let servers = LocalCluster<Int>()
        let input = Pipe()
        // Nodes must not inherit the pipe's write end, or they would never see the end of their input.
        _ = fcntl(input.fileHandleForWriting.fileDescriptor, F_SETFD, FD_CLOEXEC)
        let nodes: [DemoNode] = layout.cluster.nodes.map {
            DemoNode(description: $0, layout: layout, events: events.sink, servers: servers, input: input)
        }
        for node in nodes { try node.start() }
        nodes.waitUntilServing()
        printIfPresent(welcomeText(layout, nodes, distance: distance))
        events.forwardStandardInput()
        loop: for await event in events.stream {
            switch event {
            case .interrupted: break loop
            case .nodeExited(let text): printIfPresent(text)
            case .typed(let line): printIfPresent(try nodes.restart(typed: line))
            }
        }
        printIfPresent("\nStopping…")
        servers.stop(nodes.map(\.index), seconds: 10)
    }

    private static func printIfPresent(_ text: String?) {
        if let text { StandardOutput.write(lines: text + "\n") }
    }

    private static func welcomeText(_ layout: DemoLayout, _ nodes: [DemoNode], distance: Int) -> String {
        let ports = nodes.map(\.description.client.port)
        let first = nodes[0]
        let shard = layout.cluster.shards[0].name
        // A demo that an earlier release created has no HTTP port.
        let page = first.description.http.map { "\nSee the whole cluster live: http://\($0)/\n" } ?? ""
        let lines = nodes.map { node in
            let state = node.isRunning ? "pid \(node.processID ?? 0)" : "did not start"
            return "  \(node.description.datacenter)  \(node.description.name)  redis-cli -p \(node.description.client.port)   \(state)\n"
        }
        let heading = nodes.allSatisfy(\.isRunning) ? "Three datacenters are up" : "Not every datacenter came up: see the logs"
        return """
            \(heading), in \(layout.directory)/ (cluster.yaml, each node's data and log):

            \(lines.joined())\(page)
            Every node serves every key. In another shell:
              redis-cli -p \(ports[0]) SET a:1 hello
              redis-cli -p \(ports[ports.count - 1]) GET a:1
              redis-cli -p \(ports[ports.count - 1]) SET b:1 world
              sqlite3 -readonly \(layout.dataPath(of: first.description))/\(shard)/table.sqlite 'SELECT * FROM strings'
              sqlite3 -readonly \(layout.dataPath(of: first.description))/\(shard)/ledger.sqlite 'SELECT * FROM log_entries'
              \(ProcessSetup.arguments[0]) status --endpoint \(first.description.client)
              kill -9 \(first.processID ?? 0)      kills \(first.description.datacenter); press Enter here to start it again
            \(distance > 0 ? latencyExamples(layout, distance: distance) : "")
            Ctrl-C stops all three; what was acknowledged stays in \(layout.directory)/.
            """
    }

    private static func latencyExamples(_ layout: DemoLayout, distance: Int) -> String {
        let clients = layout.cluster.nodes.map { "time redis-cli -p \($0.client.port) -r 20" }
        let far = clients[clients.count - 1]
        let isOn = layout.cluster.settings.reads == .everywhere
        let file = layout.clusterFile
        let change: String =
            isOn
            ? "Let only the leader answer reads, and try again. Writes then wait for a majority only:"
            : "Trust the clocks, let every datacenter answer reads, and try again. Writes then wait for all three:"
        return """

            A round trip between datacenters takes \(distance) ms. Feel it, with 20 commands each:
              \(clients[0]) GET a:1      # beside the leader: \(isOn ? "no round trip" : "one round trip each, to confirm that it still leads")
              \(far) GET a:1      # far from it: \(isOn ? "none either, with reads: everywhere" : "one round trip each, too")
              \(far) INCR a:n     # a write: \(isOn ? "one and a half round trips" : "one round trip, from any datacenter")
            \(change)
              \(isOn ? "sed -i '/^reads:/d'" : "echo 'reads: everywhere' >>") \(file)
              \(ProcessSetup.arguments[0]) apply --config \(file)

            """
    }
}
