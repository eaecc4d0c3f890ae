package import ClusterFile
import Foundation
import Sharding

/// Starts three nodes on this machine, and watches them until Ctrl-C.
package enum DemoCluster {
    package static let portRange = 1...65_333

    package static func run(directory: String, firstPort: Int) async throws(ExitFailure) {
        let layout = try DemoLayout(directory: directory, port: firstPort)
        let events = DemoEvents()
        var nodes = layout.cluster.nodes.map { DemoNode(description: $0, layout: layout, events: events.sink) }
        for place in nodes.indices { try nodes[place].start() }
        await nodes.waitUntilServing()
        show(DemoText.welcome(layout, nodes))
        events.listen()
        loop: for await event in events.stream {
            switch event {
            case .interrupted: break loop
            case .ended(let place, let processID, let text): show(nodes[place].textForEnd(of: processID, text))
            case .typed(let line): show(try nodes.restart(typed: line))
            }
        }
        show("\nStopping…")
        await nodes.stopAll()
    }

    private static func show(_ text: String?) {
        if let text { StandardOutput.write(lines: text + "\n") }
    }
}
