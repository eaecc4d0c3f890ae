package import DecreeClusterFile
package import DecreeStatus
import Logging

/// Runs one node as a process, from reading its configuration until it exits.
package enum NodeProcess {
    /// Returns after a graceful stop. With `stopsWhenInputEnds`, the end of standard input acts like SIGTERM, so the node does not outlive
    /// its parent process.
    package static func run(
        configurationPath: String, nodeName: String, directory: String, eventLoops: Int?, stopsWhenInputEnds: Bool,
        logSettings: LogSettings, login: PasswordPolicy, restore: NodeRecovery.DirectoryBuilder
    ) async throws(ExitFailure) {
        ProcessSetup.ignoreSignals()
        let log = NodeLog.makeLogger(node: nodeName, logSettings)
        let requests = ProcessRequests(includesEndOfInput: stopsWhenInputEnds)
        let manager = ServiceManager.ofThisProcess
        var processStartedAt = ProcessUsage.startedAt
        var recovery: Result<[String], ExitFailure>?
        while true {
            manager?.notifyStatus("opens its files in \(directory)")
            if let former = try NodeRecovery.finish(in: directory) {
                log.warning("is a cluster of its own now; its former files are in \(former)")
            }
            let node = try await RunningNode(
                configurationPath: configurationPath, nodeName: nodeName, directory: directory, eventLoops: eventLoops, manager: manager,
                log: log, control: ProcessControl(request: requests.add, recovery: recovery), login: login,
                processStartedAt: processStartedAt.take())
            // Readiness waits for all replicas, or a rolling restart would stop the next node too early.
            node.start.whenAllAreOpened {
                if manager?.notifyReady() == false { log.warning("NOTIFY_SOCKET: nobody there takes the message that this node is ready") }
            }
            switch await requests.next() {
            case .stop(let reason):
                log.notice("stopping: \(reason)")
                manager?.notifyStopping()
                requests.exitOnNextSignal()
                await node.stop()
                LineOutput.standardError.flush()
                return
            case .fail(let failure):
                manager?.notifyStopping()
                await node.stop()
                LineOutput.standardError.flush()
                throw failure
            case .restart:
                log.notice("starts again with new settings")
                await node.stop()
            case .recover:
                log.warning("stopping, to recover without the other nodes")
                await node.stop()
                do throws(ExitFailure) {
                    let lines: [String] = try NodeRecovery(configurationPath: configurationPath, nodeName: nodeName, directory: directory)
                        .prepare(restore)
                    for line in lines { log.warning("\(line)") }
                    recovery = .success(lines)
                } catch {
                    log.error("can't recover, and goes on as before: \(error)")
                    recovery = .failure(error)
                }
            }
        }
    }
}
