package import ClusterFile
import Logging

/// One node as a process, from reading its configuration to its end.
package struct NodeProcess {
    private let configurationPath: String
    private let nodeName: String
    private let directory: String
    private let eventLoops: Int?
    private let stopsWhenInputEnds: Bool
    private let logSettings: LogSettings

    /// `stopsWhenInputEnds`: the end of standard input stops the node like SIGTERM. So it does not outlive the process that started it.
    package init(
        configurationPath: String, nodeName: String, directory: String, eventLoops: Int?, stopsWhenInputEnds: Bool,
        log: LogSettings = LogSettings()
    ) {
        self.configurationPath = configurationPath
        self.nodeName = nodeName
        self.directory = directory
        self.eventLoops = eventLoops
        self.stopsWhenInputEnds = stopsWhenInputEnds
        logSettings = log
    }

    /// Returns after a graceful stop.
    package func run() async throws(ExitFailure) {
        Surroundings.ignoreSignals()
        let log = NodeLog.make(node: nodeName, logSettings)
        let requests = ProcessRequests(includesEndOfInput: stopsWhenInputEnds)
        let manager = ServiceManager.ofThisProcess
        var node = try await start(requests, manager, log)
        while true {
            switch await requests.next() {
            case .stop(let reason):
                log.notice("stopping: \(reason)")
                manager?.sayStopping()
                requests.endProcessOnNext()
                await node.stop()
                LineOutput.standardError.flush()
                return
            case .startAgain:
                log.notice("starts again with new settings")
                await node.stop()
                node = try await start(requests, manager, log)
            }
        }
    }

    private func start(_ requests: ProcessRequests, _ manager: ServiceManager?, _ log: Logger) async throws(ExitFailure) -> RunningNode {
        manager?.say("opens its files in \(directory)")
        let node = try await RunningNode(
            configurationPath: configurationPath, nodeName: nodeName, directory: directory, eventLoops: eventLoops, manager: manager,
            log: log,
            startAgain: requests.startAgain)
        if manager?.sayReady() == false { log.warning("NOTIFY_SOCKET: nobody there takes the message that this node is ready") }
        return node
    }
}
