import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Checks the snapshots that a replica keeps: their bytes against their hash, and their contents. It changes nothing.
package enum SnapshotVerification {
    /// Returns one finding for each snapshot in a replica's directory (`DIR/shard`).
    package static func findings(inReplica directory: String) -> [Finding] {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        do { _ = try FileLookup.names(in: folder) } catch { return [Finding(.unchecked, folder, error.description)] }
        // Drop the findings of files that are gone, since a running node may delete a snapshot during the check.
        return StoredReplica.snapshots(in: directory).map { finding($0.slot, folder) }.filter { FileLookup.mayExist($0.path) }
    }

    /// Checks the file of a backup or a snapshot. Returns one finding: that it is intact, or why it can't be used.
    package static func findings(inSnapshot path: String) -> [Finding] {
        do throws(StorageError) {
            let contents = try SnapshotContents(path: path, vfs: nil)
            return [Finding(.intact, path, "sound, at slot \(contents.state.appliedUpTo)")]
        } catch {
            return [Finding(.damaged, path, error.description)]
        }
    }

    /// Whether a starting node could rebuild its table from this snapshot. The snapshot has to be intact, and a quorum has to have
    /// confirmed its rows. A starting node deletes unconfirmed snapshots.
    static func canBecomeTable(at slot: Slot, inReplica directory: String) -> Bool {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        return (try? SnapshotHashFile(at: slot, in: folder, FileSystem()))?.isAgreed == true && finding(slot, folder).severity == .intact
    }

    private static func finding(_ slot: Slot, _ folder: String) -> Finding {
        let path = "\(folder)/\(slot.rawValue).sqlite"
        do throws(StorageError) {
            guard let offer = try SnapshotHashFile(at: slot, in: folder, FileSystem())?.offer else {
                return Finding(.repairable, path, "has no line with its size and hash, or another size: the next start deletes it")
            }
            guard try SnapshotHash.of(path, byteCount: offer.byteCount, FileSystem()) == offer.hash else {
                return Finding(.repairable, path, "is not what was written: the node deletes it instead of sending it")
            }
            _ = try SnapshotContents(path: path, vfs: nil)
            return Finding(.intact, path, "sound")
        } catch {
            return Finding(.repairable, path, "\(error.description); a peer would refuse it", cause: error)
        }
    }
}
