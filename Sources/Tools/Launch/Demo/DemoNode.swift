import DecreeClient
import DecreeClusterFile
import DecreeNode
import DecreePaxos
import DecreeProcesses
import DecreeSharding
import DecreeStatus
import Foundation

/// One node of a demo, which runs as a process of this same program.
struct DemoNode {
    let description: NodeDescription
    let layout: DemoLayout
    let events: DemoEvents.Sink
    let servers: LocalCluster<Int>
    /// The node's standard input. Only the demo holds the write end, so when the demo ends for any reason, the node sees EOF and stops.
    let input: Pipe

    var index: Int { Int(description.id.rawValue) - 1 }
    var processID: Int32? { servers.processes[index]?.processID }
    var isRunning: Bool { servers.processes[index].map { $0.poll() == nil } ?? false }

    private var arguments: [String] {
        ["serve", "--config", layout.clusterFile, "--node", description.name, "--data", layout.dataPath(of: description)]
    }

    var commandLine: String { ([ProcessSetup.arguments[0]] + arguments).joined(separator: " ") }

    func start() throws(ExitFailure) {
        let path = layout.logPath(of: description)
        let log = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard log >= 0 else { throw ExitFailure.inputOutput("can't write \(path): \(String(cString: strerror(errno)))") }
        close(log)
        let words = [URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().path] + arguments + ["--until-input-ends"]
        do {
            let process = try servers.start(index, words, log: path, input: input.fileHandleForReading.fileDescriptor)
            Thread.detachNewThread { waitAndReportExit(of: process) }
        } catch {
            throw ExitFailure.inputOutput("can't start \(commandLine): \(error)")
        }
    }

    /// Blocks until the process ends, and then sends an event that tells the user.
    private func waitAndReportExit(of process: ChildProcess) {
        _ = Deadline(nil).wait(pollMilliseconds: 50) { process.poll() != nil }
        guard let ending = process.poll() else { return }
        let cause: String =
            switch ending {
            case .exited(let code): "exit \(code)"
            case .signaled(let number): "exit \(128 + number), by signal \(number)"
            }
        let text: String = """
            \(description.datacenter) (\(description.name), pid \(process.processID)) is down: \(cause). Its log: \(layout.logPath(of: description))
              Enter starts all nodes that are down; \(index + 1) and Enter starts only this one. Or in another shell: \(commandLine)
            """
        events.yield(.nodeExited(text))
    }
}

extension [DemoNode] {
    /// Returns once every node answers, one has ended, or ten seconds have passed.
    func waitUntilServing() {
        _ = Deadline(10).wait(pollMilliseconds: 100) {
            let addresses = map(\.description.client)
            let isReady = addresses.allSatisfy { (try? ClusterStatus.status(of: $0, NodeAccess(endpoint: $0.description))) != nil }
            return isReady || !allSatisfy(\.isRunning)
        }
    }

    /// Restarts the node whose number is in `line`, or all stopped nodes if the line is empty. Returns a message for the user.
    func restart(typed line: String) throws(ExitFailure) -> String? {
        let word = line.trimmingCharacters(in: .whitespaces)
        guard !word.isEmpty else {
            let lines = try filter { !$0.isRunning }.map { (node) throws(ExitFailure) in try restart(typed: "\(node.index + 1)") ?? "" }
            return lines.isEmpty ? nil : lines.joined(separator: "\n")
        }
        guard let number = Int(word), indices.contains(number - 1) else {
            let numbers = indices.map { String($0 + 1) }.joined(separator: ", ")
            return "Type \(numbers) and Enter to start that node again; Ctrl-C stops all."
        }
        let name = self[number - 1].description.datacenter
        let port = self[number - 1].description.client.port
        guard !self[number - 1].isRunning else { return "\(name) is up (pid \(self[number - 1].processID ?? 0))." }
        guard PortCheck.isFree(self[number - 1].description.client) else {
            return "\(name) has been started from elsewhere: port \(port) is in use."
        }
        try self[number - 1].start()
        return "\(name) is started (pid \(self[number - 1].processID ?? 0))."
    }
}
