import HTTP
import Logging
import NIOCore
import Sharding

/// A node's HTTP port. If the port can't be opened, the node still serves its clients.
struct MonitoringPort {
    /// The time between two attempts to open the port.
    private static let retryInterval = TimeAmount.seconds(10)

    /// The file descriptors for HTTP clients, and for requests to the other nodes.
    static func filesMax(nodes: Int) -> Int { HTTPLimits().connectionsMax + nodes }

    private let server: HTTPServer
    private let monitor: NIOLoopBoundBox<Monitor>

    /// Nil if the cluster file gives the node no such port.
    init?(_ configuration: NodeConfiguration, _ parts: NodeParts, _ runtime: NodeRuntimeHandle) {
        let node = configuration.node
        guard let address = node.http else { return nil }
        server = HTTPServer()
        let eventLoop = server.eventLoop
        monitor = .makeBoxSendingValue(
            Monitor(cluster: configuration.cluster, node: node, parts, runtime, eventLoop: eventLoop), eventLoop: eventLoop)
        eventLoop.execute { [monitor] in monitor.value.start() }
        open(at: node.listening(for: address), isFirst: true, parts.log)
    }

    func use(_ cluster: ClusterDescription) { server.eventLoop.execute { [monitor] in monitor.value.cluster = cluster } }

    /// The node's event loop must still run.
    func stop() async {
        try? await server.eventLoop.flatSubmit { [monitor] in monitor.value.stop() }.get()
        await server.stop()
    }

    private func open(at address: Address, isFirst: Bool, _ log: Logger) {
        server.listen(at: address) { [monitor] in monitor.value.respond(to: $0) }.whenComplete { result in
            switch result {
            case .success: log.notice("monitoring at http://\(address)/")
            case .failure(let error):
                if isFirst {
                    log.error(
                        "\(error): the node serves without it, and tries again every \(Self.retryInterval.nanoseconds / 1_000_000_000) s")
                }
                server.eventLoop.scheduleTask(in: Self.retryInterval) { open(at: address, isFirst: false, log) }
            }
        }
    }
}
