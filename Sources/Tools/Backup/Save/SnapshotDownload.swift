import DecreeClient
import DecreeClusterFile
import DecreeSQLite
import DecreeStatus
import DecreeStorage

/// Downloads an intact snapshot of a shard to a file, from the first node that provides one. It checks the file as a restore would. The
/// check runs between `copy` and `finish`, so the caller can copy another shard meanwhile.
final class SnapshotDownload {
    private let shard: String
    private let chosenSlotMin: UInt64
    private let table: BackupTable
    private let source: any BackupSource
    private let fileSystem: any StorageFileSystem
    private let onCopyStart: (OfferedSnapshot) -> Void
    private var untriedNodes: ArraySlice<String>
    private var retriedNodes: Set<String> = []
    private var failureReasons: [String]

    /// A downloaded file whose check has started.
    struct UncheckedCopy {
        fileprivate let snapshot: OfferedSnapshot
        fileprivate let check: BackgroundBackupTask
    }

    /// `onCopyStart` is called with each snapshot that a node offers, before it is downloaded.
    init(
        _ shard: String, of status: ClusterStatus, askingFirst endpoint: String, to path: String, _ source: any BackupSource,
        _ environment: StorageEnvironment, onCopyStart: @escaping (OfferedSnapshot) -> Void
    ) {
        let hosts = status.replicas(of: shard).filter(\.replica.hasKeys).map(\.node.client)
        self.shard = shard
        self.source = source
        self.onCopyStart = onCopyStart
        chosenSlotMin = status.highestChosenSlot(shard)
        table = BackupTable(path: path, environment: environment)
        fileSystem = environment.fileSystem
        untriedNodes = (hosts.filter { $0 == endpoint } + hosts.filter { $0 != endpoint })[...]
        failureReasons = hosts.isEmpty ? ["none of those that answer has its table"] : []
    }

    /// Runs `copy`, and then `finish` immediately.
    func run(meanwhile: () throws -> Void) throws -> OfferedSnapshot { try finish(copy(meanwhile: meanwhile), meanwhile: meanwhile) }

    func copy(meanwhile: () throws -> Void) throws -> UncheckedCopy {
        while let node = untriedNodes.popFirst() {
            do {
                let snapshot = try OfferedSnapshot(shard, at: node, atLeast: chosenSlotMin, source, meanwhile: meanwhile)
                source.report("\(shard): slot \(snapshot.slot), \(snapshot.byteCount) bytes, from \(node)")
                onCopyStart(snapshot)
                // Try each node twice. The snapshot may be damaged, or be dropped to free space for clients' writes. The node then makes
                // another, or says how much space it needs.
                if retriedNodes.insert(node).inserted { untriedNodes.append(node) }
                try snapshot.copy(to: table.path, fileSystem, meanwhile: meanwhile)
                return UncheckedCopy(snapshot: snapshot, check: source.start { [table] in try table.verifyIntegrity() })
            } catch let error as ExitFailure where error.isUnavailable {
                failureReasons.append("\(node): \(error)")
            }
        }
        throw ExitFailure.unavailable("no node gives a snapshot of \(shard): \(failureReasons.joined(separator: "; "))")
    }

    /// Waits for the check, and returns the snapshot that ends up in the file. A damaged one is replaced by the next node's.
    func finish(_ copied: UncheckedCopy, meanwhile: () throws -> Void) throws -> OfferedSnapshot {
        let node = copied.snapshot.node
        do {
            try copied.check.wait(meanwhile: meanwhile)
            return copied.snapshot
        } catch let error as StorageError where error.kind == .damaged {
            // The hash matched, so the damage is in the node's own file. Tell the node.
            source.report("\(shard): the snapshot from \(node) is damaged, so that node should be checked with decree verify: \(error)")
            try copied.snapshot.reportDamage(meanwhile: meanwhile)
            failureReasons.append("\(node): its snapshot is damaged: \(error)")
        } catch let error as ExitFailure where error.isUnavailable {
            failureReasons.append("\(node): \(error)")
        }
        return try run(meanwhile: meanwhile)
    }
}
