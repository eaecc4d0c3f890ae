import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Checks the snapshots that a replica keeps: their bytes against their hash, and their contents. It changes nothing.
package enum SnapshotVerification {
    /// Returns one finding for each snapshot in a replica's directory (`DIR/shard`).
    package static func findings(inReplica directory: String) -> [VerificationFinding] {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        do { _ = try FileLookup.names(in: folder) } catch { return [VerificationFinding(.unchecked, folder, error.description)] }
        // Drop the findings of files that are gone, since a running node may delete a snapshot during the check.
        return StoredReplica.snapshots(in: directory).map { verifySnapshot($0.slot, folder) }.filter { FileLookup.mayExist($0.path) }
    }

    /// Checks the file of a backup or a snapshot. Returns one finding: that it is intact, or why it can't be used.
    package static func findings(inSnapshot path: String) -> [VerificationFinding] {
        do throws(StorageError) {
            let contents = try VerifiedSnapshotMetadata(path: path, vfs: nil)
            return [VerificationFinding(.intact, path, "sound, at slot \(contents.tableState.appliedUpTo)")]
        } catch {
            return [VerificationFinding(.damaged, path, error.description)]
        }
    }

    /// Whether a starting node could rebuild its table from this snapshot. The snapshot has to be intact, and a quorum has to have
    /// confirmed its rows. A starting node deletes unconfirmed snapshots.
    static func canRebuildTableFromSnapshot(at slot: Slot, inReplica directory: String) -> Bool {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        return (try? SnapshotHashFile(at: slot, in: folder, FileSystem()))?.isConfirmedByQuorum == true
            && verifySnapshot(slot, folder).severity == .intact
    }

    private static func verifySnapshot(_ slot: Slot, _ folder: String) -> VerificationFinding {
        let path = "\(folder)/\(slot.rawValue).sqlite"
        do throws(StorageError) {
            guard let offer = try SnapshotHashFile(at: slot, in: folder, FileSystem())?.snapshotOffer else {
                return VerificationFinding(
                    .repairable, path, "has no line with its size and hash, or another size: the next start deletes it")
            }
            guard try SnapshotHash.ofFile(path, byteCount: offer.byteCount, FileSystem()) == offer.fileHash else {
                return VerificationFinding(.repairable, path, "is not what was written: the node deletes it instead of sending it")
            }
            _ = try VerifiedSnapshotMetadata(path: path, vfs: nil)
            return VerificationFinding(.intact, path, "sound")
        } catch {
            return VerificationFinding(.repairable, path, "\(error.description); a peer would refuse it", cause: error)
        }
    }
}
