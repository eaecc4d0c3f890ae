import DecreeReplica
import Synchronization

/// Tracks the snapshots on one node's disk: the copies that are being written, and the finished files that may be deleted. All replicas of
/// the node share it.
package final class SnapshotRegistry: Sendable {
    fileprivate struct State {
        /// For each snapshot file that is being written, by path: the bytes written so far, and the bytes still to come.
        var reservedBytesByPath: [String: (written: UInt64, remaining: UInt64)] = [:]
        /// The snapshots that may be deleted, by the path of their folder. Each list has the oldest first.
        var deletableSnapshotsByFolder: [String: [SnapshotSpaceAllocator.DeletableSnapshot]] = [:]
    }

    /// Snapshot files are deleted under this lock, so that no thread concludes that the disk is full while another is freeing space.
    fileprivate let state = Mutex<State>(State())

    package init() {}
}

/// Decides which snapshots get disk space. Clients' writes have the highest priority, then snapshots that are being transferred, then
/// snapshots that are only stored (docs/internals/snapshot-files.md, "Disk space").
struct SnapshotSpaceAllocator: Sendable {
    /// A snapshot that can be deleted without a loss, since the replica's table has all of its writes. Any thread may delete its file.
    struct DeletableSnapshot: Sendable {
        let path: String
        let byteCount: UInt64
        let isInTransfer: Bool
        let isOfferedForTransfer: Bool
        let onDeletion: @Sendable (String) -> Void
    }

    /// The free inodes required to begin a snapshot. The snapshot uses up to four, and the rest is left for write-ahead logs and the node's
    /// small files.
    private static let freeInodesToStartSnapshot: UInt64 = 16

    private let nodeDirectory: String
    private let reserve: DiskReserve
    private let fileSystem: any StorageFileSystem
    private let registry: SnapshotRegistry

    init(nodeDirectory: String, _ environment: StorageEnvironment) {
        self.nodeDirectory = nodeDirectory
        reserve = environment.limits.diskReserve
        fileSystem = environment.fileSystem
        registry = environment.snapshotRegistry
    }

    /// The free disk space below which snapshots are deleted or abandoned. If the reserve file has been deleted, the space to recreate it
    /// is added.
    private var freeBytesToKeepSnapshots: UInt64 {
        reserve.freeBytesToKeepSnapshots + (fileSystem.fileIdentity(of: DiskReserve.path(in: nodeDirectory)) == nil ? reserve.byteCount : 0)
    }

    /// Reserves disk space for the snapshot file at `path` to grow to `byteCount`, or renews the reservation. If that frees enough, it
    /// deletes snapshots that are not being transferred. Returns nil on success. On failure it returns how much more space a new attempt
    /// needs, and the caller must delete the file and call `releaseReservedSpace`.
    func reserveSpace(_ path: String, byteCount: UInt64, written: UInt64) -> DiskShortage? {
        registry.state.withLock { state in
            let folder = FileSystem.parentDirectory(of: path)
            guard let free = fileSystem.freeBytes(in: folder) else { return nil }
            let isNew = state.reservedBytesByPath[path] == nil
            // Cap the size, since it may come from a peer, and the additions below must not overflow.
            let remaining = min(byteCount - min(written, byteCount), 1 << 50)
            let toContinue = freeBytesToKeepSnapshots + remaining
            let toBegin: UInt64 = state.reservedBytesByPath.reduce(toContinue + reserve.extraFreeBytesToStartSnapshot) {
                $1.key == path ? $0 : $0 + $1.value.remaining
            }
            let needed = isNew ? toBegin : toContinue
            let idle = free < needed ? deletionCandidates(state).filter { !$0.isInTransfer } : []
            let available = idle.reduce(free) { $0 + $1.byteCount }
            let inodes: UInt64 =
                isNew ? Self.freeInodesToStartSnapshot - min(fileSystem.freeInodes(in: folder) ?? .max, Self.freeInodesToStartSnapshot) : 0
            guard available >= needed, inodes == 0 else {
                return DiskShortage(missingBytes: toBegin - min(available, toBegin), missingInodes: inodes)
            }
            _ = deleteAndCountFreeBytes(idle, freeBytes: free, targetFreeBytes: needed)
            state.reservedBytesByPath[path] = (written, remaining)
            return nil
        }
    }

    func releaseReservedSpace(_ path: String) { registry.state.withLock { $0.reservedBytesByPath[path] = nil } }

    func setDeletableSnapshots(_ snapshots: [DeletableSnapshot], in folder: String) {
        registry.state.withLock { $0.deletableSnapshotsByFolder[folder] = snapshots.isEmpty ? nil : snapshots }
    }

    /// Deletes stored snapshots until there is enough disk space for clients' writes. Returns the free bytes, or nil if there are no
    /// snapshots. Unfinished snapshots count as free space, since they are abandoned before they write their next chunk.
    @discardableResult
    func reclaimAndCountFreeBytes() -> UInt64? {
        registry.state.withLock { state in
            guard !state.deletableSnapshotsByFolder.isEmpty || !state.reservedBytesByPath.isEmpty,
                var free = fileSystem.freeBytes(in: nodeDirectory)
            else {
                return nil
            }
            if free < freeBytesToKeepSnapshots {
                let all = deletionCandidates(state)
                free = deleteAndCountFreeBytes(
                    all.filter { !$0.isInTransfer } + all.filter(\.isInTransfer), freeBytes: free, targetFreeBytes: freeBytesToKeepSnapshots
                )
            }
            return state.reservedBytesByPath.values.reduce(free) { $0 + $1.written }
        }
    }

    /// Deletes all deletable snapshots that are not being transferred, after a write has failed for lack of space. It does not consult the
    /// file system's free space, which can look ample although a quota is used up.
    func deleteSnapshotsNotInTransfer() {
        registry.state.withLock {
            _ = deleteAndCountFreeBytes(deletionCandidates($0).filter { !$0.isInTransfer }, freeBytes: 0, targetFreeBytes: .max)
        }
    }

    private func deletionCandidates(_ state: SnapshotRegistry.State) -> [DeletableSnapshot] {
        let all = state.deletableSnapshotsByFolder.sorted { $0.key < $1.key }.flatMap(\.value).filter {
            fileSystem.fileIdentity(of: $0.path) != nil
        }
        return all.filter { !$0.isOfferedForTransfer } + all.filter(\.isOfferedForTransfer)
    }

    /// Deletes snapshots in order until `needed` bytes are free, and returns the free bytes. It adds up the files' sizes and does not
    /// measure again, since some file systems report freed blocks late.
    private func deleteAndCountFreeBytes(_ snapshots: [DeletableSnapshot], freeBytes free: UInt64, targetFreeBytes needed: UInt64) -> UInt64
    {
        var free = free
        for snapshot in snapshots where free < needed {
            guard fileSystem.tryDeleteFile(snapshot.path) else { continue }
            free += snapshot.byteCount
            snapshot.onDeletion("\(snapshot.path) is deleted to make room: the table has all of its writes")
        }
        return free
    }
}
