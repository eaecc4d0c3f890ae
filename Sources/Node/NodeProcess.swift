package import ClusterFile
import Logging

/// One node as a process, from reading its configuration to its end.
package enum NodeProcess {
    /// Returns after a graceful stop. With `stopsWhenInputEnds`, the end of standard input acts like SIGTERM, so the node does not outlive
    /// its parent process.
    package static func run(
        configurationPath: String, nodeName: String, directory: String, eventLoops: Int?, stopsWhenInputEnds: Bool, logSettings: LogSettings
    ) async throws(ExitFailure) {
        ProcessSetup.ignoreSignals()
        let log = NodeLog.make(node: nodeName, logSettings)
        let requests = ProcessRequests(includesEndOfInput: stopsWhenInputEnds)
        let manager = ServiceManager.ofThisProcess
        while true {
            manager?.notify("opens its files in \(directory)")
            let node = try await RunningNode(
                configurationPath: configurationPath, nodeName: nodeName, directory: directory, eventLoops: eventLoops, manager: manager,
                log: log, restart: requests.restart)
            if manager?.notifyReady() == false { log.warning("NOTIFY_SOCKET: nobody there takes the message that this node is ready") }
            switch await requests.next() {
            case .stop(let reason):
                log.notice("stopping: \(reason)")
                manager?.notifyStopping()
                requests.endProcessOnNext()
                await node.stop()
                LineOutput.standardError.flush()
                return
            case .restart:
                log.notice("starts again with new settings")
                await node.stop()
            }
        }
    }
}
