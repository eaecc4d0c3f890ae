import DecreeBackup
package import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import Foundation

/// `decree verify`: checks the files of a node, or of one of its replicas.
package struct DirectoryVerification {
    /// One line for each item that was checked.
    package let lines: [String]
    private let replicaCount: Int
    private let severities: [VerificationFinding.Severity]

    /// Checks the directory of a node, or of one replica in it. A stopped node can't start during the check.
    package init(of path: String, isReplica: Bool) throws(ExitFailure) {
        let nodeDirectory = isReplica ? DataPath.node(ofReplica: path) : path
        let map =
            Self.findingsIfMapIsUnreadable(in: path).isEmpty ? ["\(path)/\(ReplicaPaths.mapFolder)"].filter(ReplicaPaths.isReplica) : []
        guard !UnfinishedRestoreMarker.exists(in: nodeDirectory) else {
            throw .inputOutput(UnfinishedRestoreMarker.errorMessage(nodeDirectory))
        }
        let replicas = isReplica ? [path] : try DataPath.replicas(ofNode: path)
        var lock: NodeDirectoryLock?
        do throws(StorageError) { lock = try NodeDirectoryLock(reading: nodeDirectory) } catch {
            guard error.kind == .inUse else { throw ExitFailure(error) }
        }
        let isRunning = lock == nil
        let findings = withExtendedLifetime(lock) {
            (replicas + map).flatMap { Self.findings(ofReplica: $0, isRunning: isRunning) }
                + (isReplica ? [] : Self.findings(ofNode: path, replicas + map))
        }
        lines = findings.map(Self.text)
        replicaCount = replicas.count
        severities = findings.map(\.severity)
    }

    /// Whether the node's own files are enough for it to serve everything that it acknowledged.
    package var isIntactOrRepairable: Bool { severities.allSatisfy { $0 <= .repairable } }

    package var summary: String {
        let names: [(severity: VerificationFinding.Severity, text: String)] = [
            (.damaged, "damaged"), (.needsPeer, "that only a peer can repair"), (.repairable, "that the node repairs by itself"),
            (.unchecked, "that could not be checked"),
        ]
        let counts = names.compactMap { name in
            let count = severities.count { $0 == name.severity }
            return count > 0 ? "\(count) \(name.text)" : nil
        }
        return "\(counted(replicaCount, "replica")): \(counts.isEmpty ? "sound" : counts.joined(separator: ", "))"
    }

    private static func text(_ finding: VerificationFinding) -> String {
        switch finding.severity {
        case .intact: "ok          \(finding)"
        case .repairable: "repairable  \(finding)"
        case .needsPeer: "NEEDS PEER  \(finding)"
        case .unchecked: "UNCHECKED   \(finding)"
        case .damaged: "DAMAGED     \(finding)"
        }
    }

    private static func findings(ofReplica replica: String, isRunning: Bool) -> [VerificationFinding] {
        let own =
            isRunning
            ? LedgerVerification.findings(inRunningReplica: replica) + TableVerification.findings(inRunningReplica: replica)
            : StoppedReplicaVerification.findings(in: replica)
        return own + SnapshotVerification.findings(inReplica: replica)
    }

    private static func findingsIfMapIsUnreadable(in directory: String) -> [VerificationFinding] {
        let path = "\(directory)/\(ReplicaPaths.mapFolder)"
        guard access(path, R_OK | X_OK) != 0, errno == EACCES else { return [] }
        return [VerificationFinding(.unchecked, path, "only the node's user may read it: run this as that user")]
    }

    /// Checks the node's files outside the replicas, and that no replica is missing.
    private static func findings(ofNode directory: String, _ replicas: [String]) -> [VerificationFinding] {
        let folder = "\(directory)/\(ClusterDescription.mapName)"
        var findings = findingsIfMapIsUnreadable(in: directory)
        func check(_ path: String, _ body: () throws -> Void) {
            guard FileLookup.mayExist(path) else { return }
            do {
                try body()
                findings.append(VerificationFinding(.intact, path, "sound"))
            } catch {
                findings.append(VerificationFinding(access(path, R_OK) == 0 ? .damaged : .unchecked, path, "\(error)"))
            }
        }
        var cluster: ClusterDescription?
        check(MapCopy.path(directory)) { cluster = try MapCopy.read(directory)?.map.rows.cluster(source: "the map") }
        check("\(folder)/\(SavedUsers.name)") { _ = try SavedUsers(in: folder) }
        let held = ReplicaMembershipMarkers(in: directory)
        do { try held.checkIsReadable() } catch { findings.append(VerificationFinding(.unchecked, held.folder, "\(error)")) }
        for name in held.lostShardNames(by: replicas.lazy.compactMap { try? StoredReplica(directory: $0).owner.nodeName }.first) {
            findings.append(VerificationFinding(.damaged, "\(directory)/\(name)", held.problem(name, in: cluster)))
        }
        return findings
    }
}
