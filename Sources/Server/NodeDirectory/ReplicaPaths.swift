package import DecreeClusterFile
import DecreeSharding
import Foundation

/// Finds the replicas in a node's directory.
package enum ReplicaPaths {
    /// One level deeper than the shards, so that no program or script takes the map for one of them.
    package static let mapFolder = ClusterDescription.mapName + "/replica"

    package static let setAsidePrefix = "set-aside."
    /// The folder with the new replicas of a recovery, until they have taken the place of the former ones.
    package static let decidedRecovery = "recovery.ready"

    /// Whether the directory may have replicas from both before and after a recovery.
    package static func hasUnfinishedRecovery(_ directory: String) -> Bool { access("\(directory)/\(decidedRecovery)", F_OK) == 0 }

    /// The folders of the replicas that the node has set aside, oldest first. Each is laid out like a node's directory.
    package static func setAside(in directory: String) -> [String] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return names.filter { $0.hasPrefix(setAsidePrefix) }.sorted().map { "\(directory)/\($0)" }
    }

    /// Ascending. This includes replicas that have lost their ledger.
    package static func all(in directory: String) throws(ExitFailure) -> [String] {
        let names: [String]
        do {
            names = try FileManager.default.contentsOfDirectory(atPath: directory)
        } catch {
            throw .inputOutput("can't read \(directory): is it there, and a directory?")
        }
        let paths = names.sorted().map { "\(directory)/\($0)" }.filter(isReplica)
        guard !paths.isEmpty else {
            if let lost = HeldReplicas(in: directory).lost(by: nil).first {
                throw .inputOutput(
                    "\(directory)/\(lost) is missing or empty, and has held a replica: put it back, or use another node or a backup")
            }
            throw .inputOutput("\(directory) holds no replica: name a directory with a ledger.sqlite, or a node's directory")
        }
        return paths
    }

    package static func isReplica(_ directory: String) -> Bool {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return names.contains { $0 == "ledger.sqlite" || $0.hasPrefix("table-") && $0.hasSuffix(".sqlite") }
    }
}
