import DecreeEncryption
import DecreeGateway
import DecreeHTTP
import DecreeSharding
import Logging
import NIOCore
import Synchronization

/// A node's HTTP port. If the port can't be opened, the node still serves its clients.
struct MonitoringPort {
    private static let retryInterval = TimeAmount.seconds(10)

    /// How many file descriptors HTTP clients and requests to the other nodes may use.
    static func descriptorsMax(nodes: Int) -> Int { HTTPLimits().connectionsMax + nodes }

    private let server: HTTPServer
    private let access: HTTPAccess?
    private let monitor: NIOLoopBoundBox<Monitor>
    private let peerNames: PeerNames

    /// Opens the port. Returns nil if the cluster file gives the node no HTTP port.
    init?(_ configuration: NodeConfiguration, _ context: NodeContext, _ runtime: NodeRuntimeHandle) {
        let node = configuration.node
        guard let address = node.http else { return nil }
        server = HTTPServer()
        let peerNames = PeerNames(configuration.cluster)
        (self.peerNames, access) = (peerNames, Self.makeAccessRules(context, peerNames))
        let eventLoop = server.eventLoop
        monitor = .makeBoxSendingValue(
            Monitor(cluster: configuration.cluster, node: node, context, runtime, eventLoop: eventLoop), eventLoop: eventLoop)
        eventLoop.execute { [monitor] in monitor.value.start() }
        open(at: node.listenAddress(for: address), isFirst: true, context.log)
    }

    /// The port's access rules. Nodes authenticate by certificate instead of by password. Health checks need neither.
    private static func makeAccessRules(_ context: NodeContext, _ peerNames: PeerNames) -> HTTPAccess? {
        let level = context.groups.cluster.settings.monitoring
        guard level != .open else { return nil }
        var makeTLSHandler: HTTPAccess.MakeTLSHandler?
        if let encryption = context.encryption {
            makeTLSHandler = { trusted in encryption.handler(forBrowser: { if peerNames.contains(anyOf: $0) { trusted() } }) }
        }
        return HTTPAccess(makeTLSHandler: makeTLSHandler) { path, login in
            level == .tls || ["/health", "/ready", "/in-service"].contains(path) || context.sharedInfo.users.allowsStatusCommand(to: login)
        }
    }

    func use(_ cluster: ClusterDescription) {
        peerNames.use(cluster)
        server.eventLoop.execute { [monitor] in monitor.value.cluster = cluster }
    }

    /// Closes the port. Call this while the node's event loops are still running.
    func stop() async {
        try? await server.eventLoop.flatSubmit { [monitor] in monitor.value.stop() }.get()
        await server.stop()
    }

    private func open(at address: Address, isFirst: Bool, _ log: Logger) {
        server.listen(at: address, access: access) { [monitor] in monitor.value.respond(to: $0) }.whenComplete { result in
            switch result {
            case .success: log.notice("monitoring at \(access?.isEncrypted == true ? "https" : "http")://\(address)/")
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

private final class PeerNames: Sendable {
    private let names: Mutex<[String]>

    init(_ cluster: ClusterDescription) { names = Mutex(cluster.nodes.map(\.name)) }

    func use(_ cluster: ClusterDescription) { names.withLock { $0 = cluster.nodes.map(\.name) } }

    func contains(anyOf others: [String]) -> Bool { names.withLock { $0.contains(where: others.contains) } }
}
