import Glibc
import Synchronization

/// Starts and ends the servers of a cluster on this machine, for the demo, the benchmarks and the cluster tests.
package final class LocalCluster<Node: Hashable & Sendable>: Sendable {
    private let processByNode = Mutex<[Node: ChildProcess]>([:])

    package init() {}

    /// The latest process of each node. It may have ended.
    package var processes: [Node: ChildProcess] { processByNode.withLock { $0 } }

    @discardableResult
    package func start(_ node: Node, _ words: [String], log: String, input: Int32? = nil) throws -> ChildProcess {
        let process = try ChildProcess(words, standardError: log, input: input)
        processByNode.withLock { $0[node] = process }
        return process
    }

    /// Sends SIGTERM, and kills the nodes that still run after `seconds`.
    package func stop(_ nodes: some Collection<Node>, seconds: Double) {
        let stopping = nodes.compactMap { processes[$0] }
        for process in stopping { process.signal(SIGTERM) }
        _ = Deadline(seconds).wait(pollMilliseconds: 2) { stopping.allSatisfy { $0.poll() != nil } }
        kill(nodes)
    }

    /// Sends SIGKILL to all the nodes, and then waits until they are gone.
    package func kill(_ nodes: some Sequence<Node>) {
        let killed = nodes.compactMap { processes[$0] }
        for process in killed { process.signal(SIGKILL) }
        for process in killed { process.killAndWait() }
    }

    /// Kills the nodes, and removes them from `processes`.
    package func remove(_ nodes: [Node]) {
        kill(nodes)
        for node in nodes { processByNode.withLock { $0[node] = nil } }
    }
}
