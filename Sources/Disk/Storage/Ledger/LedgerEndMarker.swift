import DecreeHashing
import DecreePaxos
import DecreeSQLite
import Synchronization

/// The small file `ledger.sqlite-end`, which records the ledger's latest position (docs/internals/ledger.md, "The mark"). It reveals that
/// the ledger's `-wal` was deleted, truncated or replaced by an older one, which SQLite would not notice.
///
/// The file is written after each sync of the ledger, and is never synced itself. So it may lag after a power cut, but is never ahead.
struct LedgerEndMarker: Hashable, Sendable {
    /// From this schema version on, every ledger has an `-end` file.
    static let firstSchemaVersion: Int = 16
    private static let encodedWordCount: Int = 10

    let incarnation: Incarnation
    var position: LedgerPosition
    /// The ledger's `chosenUpTo` at its last complete checkpoint. The main file, even without its `-wal`, has at least this value.
    var checkpointedChosenUpTo: Slot
    /// Whether this marker is the last of its boot. The ledger committed nothing after it, so `position` is exact for that boot.
    var isLastOfBoot: Bool = false

    /// Reads the ledger's `-end` file. Returns nil if that file is missing or damaged.
    static func read(ofLedger ledgerPath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> LedgerEndMarker? {
        guard try fileSystem.byteCount(of: ReplicaDirectory.endMarkerPath(ofLedger: ledgerPath)) != nil else { return nil }
        let bytes = try fileSystem.readPastBadSectors(
            ReplicaDirectory.endMarkerPath(ofLedger: ledgerPath), at: 0, count: 8 * encodedWordCount)
        let words = (0..<encodedWordCount).map { index in
            bytes.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self)) }
        }
        let promise = Ballot(round: words[2], node: NodeID(rawValue: UInt16(truncatingIfNeeded: words[3])))
        let position = LedgerPosition(
            bootCount: words[1], promise: promise, chosenUpTo: Slot(words[4]), lastSlot: Slot(words[5]), tableGeneration: words[6])
        let endMarker = LedgerEndMarker(
            incarnation: Incarnation(rawValue: words[0]), position: position, checkpointedChosenUpTo: Slot(words[7]),
            isLastOfBoot: words[8] == 1
        )
        var isIntact = false
        endMarker.withBytes { isIntact = $0.elementsEqual(bytes) }
        return isIntact ? endMarker : nil
    }

    /// Returns the highest slot that the replica can have accepted, or nil unless this is the final marker of the boot in `identity`. A
    /// repair then knows that unreadable rows held no accepted entry beyond that slot.
    func knownLastSlot(of identity: ReplicaIdentity) -> Slot? {
        isLastOfBoot && incarnation == identity.incarnation && position.bootCount == identity.boot.count ? position.lastSlot : nil
    }

    /// Passes the encoded marker, with its checksum, to `body`. The buffer is on the stack, since this runs for each commit.
    fileprivate func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Self.encodedWordCount) { words in
            words.initialize(repeating: 0)
            words[0] = incarnation.rawValue.littleEndian
            words[1] = position.bootCount.littleEndian
            words[2] = position.promise.round.littleEndian
            words[3] = UInt64(position.promise.node.rawValue).littleEndian
            words[4] = position.chosenUpTo.rawValue.littleEndian
            words[5] = position.lastSlot.rawValue.littleEndian
            words[6] = position.tableGeneration.littleEndian
            words[7] = checkpointedChosenUpTo.rawValue.littleEndian
            words[8] = UInt64(isLastOfBoot ? 1 : 0).littleEndian
            words[9] = Checksum.of(UnsafeRawBufferPointer(start: words.baseAddress, count: 8 * 9)).littleEndian
            body(UnsafeRawBufferPointer(words))
        }
    }
}

/// Keeps the `-end` file (`LedgerEndMarker`) of an open ledger up to date. A failed write only makes the file lag, as a power cut does.
final class LedgerEndMarkerWriter: Sendable {
    private struct State {
        var endMarker: LedgerEndMarker
        /// The `-end` file. Nil after `finish`, so that nothing more is written to it.
        var file: (any SmallFile)?
    }

    private let state: Mutex<State>

    init(_ endMarker: LedgerEndMarker, ofLedger path: String, _ fileSystem: any StorageFileSystem) {
        state = Mutex(State(endMarker: endMarker, file: fileSystem.makeSmallFile(ReplicaDirectory.endMarkerPath(ofLedger: path))))
        updateAndWrite { _ in }
    }

    /// Records the ledger's position after a commit, which must already be durable.
    func recordCommit(_ acceptor: AcceptorRow, newestSlot: Slot) {
        updateAndWrite {
            $0.position = LedgerPosition(bootCount: $0.position.bootCount, acceptor, newestSlot: max(newestSlot, $0.position.lastSlot))
        }
    }

    /// Records that a checkpoint has durably copied all commits into the ledger's main file.
    func recordCheckpoint() { updateAndWrite { $0.checkpointedChosenUpTo = $0.position.chosenUpTo } }

    /// Records that the current position is the last of this boot, and closes the file. The ledger must commit nothing afterwards.
    func finish() {
        updateAndWrite { $0.isLastOfBoot = true }
        state.withLock { $0.file = nil }
    }

    private func updateAndWrite(_ change: (inout LedgerEndMarker) -> Void) {
        state.withLock { state in
            change(&state.endMarker)
            guard let file = state.file else { return }
            state.endMarker.withBytes { file.tryOverwrite(with: $0) }
        }
    }
}
