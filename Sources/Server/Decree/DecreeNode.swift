import DecreeClusterFile
import DecreeNode
public import Logging
public import ServiceLifecycle

/// One node of a Decree cluster, inside your own program.
///
///     let node = try await DecreeNode(clusterFile: "cluster.yaml", name: "dc1", directory: "data")
///     try await node.store.set("greeting", to: "hello")
///
/// Give it to a `ServiceGroup`, or to a server that has one, such as Hummingbird's `Application`. It also serves Redis clients and the other nodes at
/// the addresses in the cluster file, exactly as `decree serve` does.
///
/// If the disk fails, the node ends the whole process: nothing may be assumed about its files before they have been read again.
public struct DecreeNode: Service {
    /// Reads and writes the keys of the whole cluster.
    public let store: DecreeStore
    private let node: RunningNode

    /// Opens the node's files and ports. From then on it takes part in its cluster, until `run` or `stop` has ended.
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
                log: PrintableLog.around(logger))
            store = DecreeStore(node)
        } catch {
            throw DecreeError(error)
        }
    }

    /// Returns after a graceful shutdown, or after its task has been cancelled: once the node has stopped.
    public func run() async throws {
        // It throws if the task is cancelled, which is a reason to stop as well.
        try? await gracefulShutdown()
        await stop()
    }

    /// Hands leadership over, answers the requests in flight and closes the files. Returns once the node has stopped.
    public func stop() async { await node.stop() }
}
