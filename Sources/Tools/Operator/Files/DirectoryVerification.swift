package import ClusterFile
import Foundation
import Node
import Sharding
import Storage

/// `decree verify`: checks the files of a stopped node, or of one of its replicas.
package struct DirectoryVerification {
    /// One line for each item that was checked.
    package let lines: [String]
    package let replicaCount: Int
    package let damagedCount: Int
    package let repairableCount: Int
    package let uncheckedCount: Int

    /// `directory` belongs to a node, or to one replica in it. Takes the node's lock, so that nothing changes during the check.
    package init(of directory: String) throws(ExitFailure) {
        let path = directory.count > 1 && directory.hasSuffix("/") ? String(directory.dropLast()) : directory
        let isReplica = ReplicaPaths.isReplica(path)
        let parent = URL(fileURLWithPath: path).deletingLastPathComponent()
        let isMap = parent.lastPathComponent == ClusterDescription.mapName
        let nodeDirectory = isReplica ? (isMap ? parent.deletingLastPathComponent() : parent).path : path
        let map = ["\(path)/\(ReplicaPaths.mapFolder)"].filter(ReplicaPaths.isReplica)
        guard !RestoreMark.stands(in: nodeDirectory) else { throw .inputOutput(RestoreMark.problem(nodeDirectory)) }
        let replicas = isReplica ? [path] : try ReplicaPaths.all(in: path)
        let lock: NodeLock
        do throws(StorageError) { lock = try NodeLock(reading: nodeDirectory) } catch { throw ExitFailure(error) }
        let findings = withExtendedLifetime(lock) { (replicas + map).flatMap(Self.findings) }
        lines = findings.map(Self.text)
        replicaCount = replicas.count
        damagedCount = findings.count { $0.severity == .damaged }
        repairableCount = findings.count { $0.severity == .repairable }
        uncheckedCount = findings.count { $0.severity == .unchecked }
    }

    package var summary: String {
        let replicas = replicaCount == 1 ? "1 replica" : "\(replicaCount) replicas"
        let unchecked: String? = uncheckedCount > 0 ? "\(uncheckedCount) that could not be checked" : nil
        guard damagedCount + repairableCount > 0 else { return "\(replicas): \(unchecked ?? "sound")" }
        return "\(replicas): \(damagedCount) damaged, \(repairableCount) that the node puts right by itself"
            + (unchecked.map { ", \($0)" } ?? "")
    }

    private static func text(_ finding: Finding) -> String {
        switch finding.severity {
        case .sound: "ok          \(finding)"
        case .repairable: "repairable  \(finding)"
        case .unchecked: "UNCHECKED   \(finding)"
        case .damaged: "DAMAGED     \(finding)"
        }
    }

    private static func findings(_ replica: String) -> [Finding] {
        let ledger = LedgerVerification.findings(inReplica: replica)
        let others = TableVerification.findings(inReplica: replica) + SnapshotVerification.findings(inReplica: replica)
        return ledger + others + between(replica, isLedgerSound: !ledger.contains { $0.severity >= .unchecked })
    }

    // MARK: Ledger and table, side by side

    /// Reports only whether ledger and table fit together. Their own problems have been reported already.
    private static func between(_ path: String, isLedgerSound: Bool) -> [Finding] {
        do throws(StorageError) {
            let replica = try ReplicaInspection(directory: path, entriesMax: 0)
            guard replica.lastSlot >= replica.chosenUpTo || replica.compactedUpTo >= replica.chosenUpTo else {
                return [Finding(.damaged, path, "the log ends at slot \(replica.lastSlot), below what is chosen: \(replica.chosenUpTo)")]
            }
            guard let table = replica.table, table.appliedUpTo >= replica.compactedUpTo else { return [] }
            return [Finding(.sound, path, "ledger and table fit: applied up to \(table.appliedUpTo), chosen up to \(replica.chosenUpTo)")]
        } catch {
            return isLedgerSound ? [Finding(.damaged, path, error.description, cause: error)] : []
        }
    }
}
