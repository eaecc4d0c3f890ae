import DecreeClusterFile
import DecreeNode
public import Logging
public import ServiceLifecycle

/// One node of a Decree cluster, inside your own program.
///
///     let node = try await DecreeNode(clusterFile: "cluster.yaml", name: "dc1", directory: "data")
///     try await node.store.set("greeting", to: "hello")
///
/// Add it to a `ServiceGroup`, or to a server that has one, such as Hummingbird's `Application`. It also serves Redis clients and the other
/// nodes at the addresses in the cluster file, exactly as `decree serve` does.
///
/// If the disk fails, the node terminates the whole process, since nothing may be assumed about its files until they are read again.
public struct DecreeNode: Service {
    /// Reads and writes the keys of the whole cluster.
    public let store: DecreeStore
    private let node: RunningNode

    /// Opens the node's files and ports. The node takes part in its cluster from then on, until `run` or `stop` returns.
    ///
    /// - Parameters:
    ///   - clusterFile: The path of the cluster file, which is the same for every node.
    ///   - name: The name of this node in that file.
    ///   - directory: The directory for this node's data. It is made if it is missing.
    ///   - eventLoops: The number of threads for clients and shards, 1 to 64. By default one for every two cores, at most 16.
    ///   - logger: Where the node's log goes.
    public init(
        clusterFile: String, name: String, directory: String, eventLoops: Int? = nil, logger: Logger = Logger(label: "decree")
    ) async throws(DecreeError) {
        do throws(ExitFailure) {
            node = try await RunningNode(
                configurationPath: clusterFile, nodeName: name, directory: directory, eventLoops: eventLoops,
                log: PrintableLog.wrapping(logger))
            store = DecreeStore(node)
        } catch {
            throw DecreeError(error)
        }
    }

    /// Waits for a graceful shutdown or for the task's cancellation, then stops the node and returns.
    public func run() async throws {
        // This throws if the task is cancelled, which should stop the node too.
        try? await gracefulShutdown()
        await stop()
    }

    /// Hands leadership over, answers the requests in flight and closes the files. Returns once the node has stopped.
    public func stop() async { await node.stop() }
}
