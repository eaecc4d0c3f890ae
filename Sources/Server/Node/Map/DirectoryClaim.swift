import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Logging
import NIOCore

/// Distinguishes a node's real directory from an empty stand-in, such as a mount point whose volume is not mounted yet
/// (docs/internals/bootstrap.md, "A node's second directory").
///
/// Each directory has a random ID, and the map records one ID for each node. A shard may start empty only in the recorded directory.
struct DirectoryClaim: Sendable {
    let directory: String
    let node: NodeDescription
    /// The cluster as of the first map that the node read.
    let cluster: ClusterDescription
    let currentCluster: @Sendable () async -> ClusterDescription
    let identity: MapIdentity
    let runtime: NodeRuntimeHandle
    let log: Logger

    private static let retryMilliseconds: ClosedRange<Int> = 20...1000
    /// Placeholder ID for the directory that a node had before the cluster was upgraded or restored.
    private static let preexistingDirectoryID: String = "unknown"

    /// Gives a new directory its ID, before its replicas run. So a directory with log entries but no ID was upgraded or restored.
    static func createID(in directory: String, ifNewBy ledgers: [LedgerState]?) throws(ExitFailure) {
        guard ledgers?.allSatisfy({ $0.chosenUpTo == .none }) == true else { return }
        _ = try readOrCreateID(in: directory)
    }

    /// Returns once the map records this directory, or the task is cancelled.
    func claimWhenSafe() async {
        // Check for the ID before the first attempt, which creates it.
        let predatesDirectoryID = !FileLookup.mayExist(Self.path(in: directory))
        var delay = Self.retryMilliseconds.lowerBound
        var reportedFailure: String? = nil
        var hasIdentity = false
        while true {
            do throws(ExitFailure) {
                // Store the map's identity first, so that no shard starts in a directory without that identity.
                if !hasIdentity { hasIdentity = try await identity.synchronizeWithMap(among: peerIDs(), runtime) }
                if hasIdentity, try await tryClaim(predatesDirectoryID: predatesDirectoryID) {
                    return await runtime.clusterMapBecameKnown(isDirectoryClaimed: true)
                }
            } catch {
                // Log an unavailable map only at debug level: it is normal for the map to have no leader yet, and the status reports that.
                let isNews = !error.isUnavailable && error.description != reportedFailure
                if isNews { reportedFailure = error.description }
                log.log(level: isNews ? .warning : .debug, "\(error)")
            }
            do { try await Task.sleep(for: .milliseconds(delay)) } catch { return }
            delay = min(delay + delay / 4, Self.retryMilliseconds.upperBound)
        }
    }

    private func peerIDs() async -> [NodeID] { await currentCluster().nodes.map(\.id).filter { $0 != node.id } }

    /// Records this directory unconditionally, because the operator has given up the node's previous one.
    func replaceClaim() async throws(ExitFailure) {
        try await MapTable(runtime).setDirectory(try Self.readOrCreateID(in: directory), of: node.id)
        log.warning("the former directory is given up: shards that only it had begin again without their keys")
        await runtime.clusterMapBecameKnown(isDirectoryClaimed: true)
    }

    private func tryClaim(predatesDirectoryID: Bool) async throws(ExitFailure) -> Bool {
        let table = MapTable(runtime)
        // This cluster predates directory IDs, so the other nodes have directories too. Record that, in case one comes back empty.
        for other in cluster.nodes where predatesDirectoryID && other.id != node.id {
            _ = try await table.claimDirectory(Self.preexistingDirectoryID, of: other.id)
        }
        let own = try Self.readOrCreateID(in: directory)
        let recorded = try await table.directory(of: node.id)
        if recorded == own { return true }
        guard let status = try? await runtime.report().get().status, status.start?.unopenedCount == 0 else { return false }
        let waiting = shardsThatMayStartEmpty(in: status, of: await currentCluster())
        if predatesDirectoryID || waiting.isEmpty {
            try await table.setDirectory(own, of: node.id)
            return true
        }
        // Claim the directory only if this node can't have lost a replica. One of the cluster's initial shards starts empty only if the
        // cluster is new, and then nothing can have been lost yet.
        guard recorded == nil, waiting.allSatisfy(\.isAdded) || !mayHaveLostReplica(status, waiting) else { return false }
        return try await table.claimDirectory(own, of: node.id) == own
    }

    /// The node's shards that may still start without data. This leaves out a shard that a split created, since it waits for its keys, and
    /// a shard that has moved off the node since the node started.
    private func shardsThatMayStartEmpty(in status: StatusDocument, of present: ClusterDescription) -> [ShardDescription] {
        let begun = status.shards.filter { $0.hasReplica && !Self.isOutsideGroup($0) && $0.rangeWaitMilliseconds == nil }
        let names = Set(begun.map(\.name))
        let kept = Set(present.shards.filter { present.nodes(of: $0).contains(node.id) }.map(\.name)).subtracting(names)
        return cluster.shards.filter { $0.source == nil && cluster.nodes(of: $0).contains(node.id) && kept.contains($0.name) }
    }

    private func mayHaveLostReplica(_ status: StatusDocument, _ waiting: [ShardDescription]) -> Bool {
        // The map's group already has a leader. So a local map replica that is still bootstrapping may turn out not to be a member.
        if status.map?.replica.map(Self.isOutsideGroup) == true { return true }
        if status.shards.contains(where: { $0.role == ShardReport.Role.notMember.rawValue }) { return true }
        // A shard with a single replica starts only when all nodes are running. So if this node is still outside another group by then,
        // that group may have been restored without this directory.
        guard waiting.contains(where: { cluster.nodes(of: $0).count == 1 }) else { return false }
        return status.shards.contains(where: Self.isOutsideGroup)
    }

    private static func isOutsideGroup(_ replica: StatusDocument.Shard) -> Bool {
        [ShardReport.Role.bootstrapping, .notMember].contains { $0.rawValue == replica.role }
    }

    private static func path(in directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/directory-id" }

    /// Reads or creates the directory's ID. The ID is durable before the map records it.
    private static func readOrCreateID(in directory: String) throws(ExitFailure) -> String {
        let path = path(in: directory)
        if !FileLookup.mayExist(path) { try OutputFile.write(hexadecimal(UInt64.random(in: .min ... .max)) + "\n", to: path) }
        do { return String(try FileText.read(path).prefix(16)) } catch { throw .inputOutput("\(error)") }
    }
}
