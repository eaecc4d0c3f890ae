import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import DecreeStorage
import Logging

/// Tells a node's first directory from a later, empty one, such as a mount point whose volume is late (docs/internals/bootstrap.md, "A
/// node's second directory").
///
/// Each directory has a random ID, and the map records the first one of each node. Only in that directory may a shard begin without keys.
struct DirectoryClaim: Sendable {
    let directory: String
    let node: NodeDescription
    let runtime: NodeRuntimeHandle
    let log: Logger

    private static let retryDelay: Duration = .milliseconds(500)

    private var path: String { "\(directory)/\(ClusterDescription.mapName)/directory-id" }

    /// Returns once the map has answered, or the task is cancelled.
    func claimIfUnclaimed() async {
        while true {
            do throws(ExitFailure) {
                let own = try ownID()
                guard try await MapTable(runtime).claimDirectory(own, of: node.id) == own else {
                    return log.notice("the cluster knows this node with another directory: no shard begins empty in \(directory)")
                }
                return await runtime.mapIsKnown(isDirectoryClaimed: true)
            } catch {
                log.debug("\(error)")
                do { try await Task.sleep(for: Self.retryDelay) } catch { return }
            }
        }
    }

    /// The operator has given up the node's former directory.
    func replaceClaim() async throws(ExitFailure) {
        try await MapTable(runtime).setDirectory(try ownID(), of: node.id)
        log.warning("the former directory is given up: shards that only it had begin again without their keys")
        await runtime.mapIsKnown(isDirectoryClaimed: true)
    }

    /// The ID is durable before the map has it.
    private func ownID() throws(ExitFailure) -> String {
        if !FileLookup.mayExist(path) { try OutputFile.write(hexadecimal(UInt64.random(in: .min ... .max)) + "\n", to: path) }
        do { return String(try FileText.read(path).prefix(16)) } catch { throw .inputOutput("\(error)") }
    }
}
