import DecreeHashing
import DecreePaxos
import DecreeSQLite
import Synchronization

/// A small file beside a ledger that says how far the ledger has come (docs/internals/ledger.md, "The mark"). It shows a `-wal` that is
/// deleted, cut or older, which SQLite takes for a complete one.
///
/// It is written after each sync of the ledger, and is never synced itself. So it may lag after a power cut, and is never ahead.
struct LedgerMark: Hashable, Sendable {
    /// The first schema version of a ledger that always has a mark.
    static let firstLedgerVersion: Int = 16
    private static let wordCount: Int = 10

    let incarnation: Incarnation
    var position: LedgerPosition
    /// The ledger's file has at least this `chosenUpTo` without its `-wal`, since a checkpoint has put it there.
    var chosenUpToInFile: Slot
    /// Whether the replica has committed nothing more during that boot.
    var isFinal: Bool = false

    /// Nil if the file is missing or damaged.
    static func read(ofLedger ledgerPath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> LedgerMark? {
        guard try fileSystem.byteCount(of: ReplicaDirectory.markPath(ofLedger: ledgerPath)) != nil else { return nil }
        let bytes = try fileSystem.readPastBadSectors(ReplicaDirectory.markPath(ofLedger: ledgerPath), at: 0, count: 8 * wordCount)
        let words = (0..<wordCount).map { index in
            bytes.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self)) }
        }
        let promise = Ballot(round: words[2], node: NodeID(rawValue: UInt16(truncatingIfNeeded: words[3])))
        let position = LedgerPosition(
            bootCount: words[1], promise: promise, chosenUpTo: Slot(words[4]), lastSlot: Slot(words[5]), tableGeneration: words[6])
        let mark = LedgerMark(
            incarnation: Incarnation(rawValue: words[0]), position: position, chosenUpToInFile: Slot(words[7]), isFinal: words[8] == 1)
        var isIntact = false
        mark.withBytes { isIntact = $0.elementsEqual(bytes) }
        return isIntact ? mark : nil
    }

    /// The slot behind which the ledger has surely accepted nothing, if it has not started since. A repair then knows that the unreadable
    /// rows beyond it were no acceptances.
    func knownEnd(of identity: ReplicaIdentity) -> Slot? {
        isFinal && incarnation == identity.incarnation && position.bootCount == identity.boot.count ? position.lastSlot : nil
    }

    /// The bytes are on the stack, since each commit writes them.
    fileprivate func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Self.wordCount) { words in
            words.initialize(repeating: 0)
            words[0] = incarnation.rawValue.littleEndian
            words[1] = position.bootCount.littleEndian
            words[2] = position.promise.round.littleEndian
            words[3] = UInt64(position.promise.node.rawValue).littleEndian
            words[4] = position.chosenUpTo.rawValue.littleEndian
            words[5] = position.lastSlot.rawValue.littleEndian
            words[6] = position.tableGeneration.littleEndian
            words[7] = chosenUpToInFile.rawValue.littleEndian
            words[8] = UInt64(isFinal ? 1 : 0).littleEndian
            words[9] = Checksum.of(UnsafeRawBufferPointer(start: words.baseAddress, count: 8 * 9)).littleEndian
            body(UnsafeRawBufferPointer(words))
        }
    }
}

/// Keeps the mark of an open ledger up to date. A write that fails only leaves the mark behind, as a power cut does.
final class LedgerMarkWriter: Sendable {
    private struct State {
        var mark: LedgerMark
        /// Nil once the mark is final.
        var file: (any SmallFile)?
    }

    private let state: Mutex<State>

    init(_ mark: LedgerMark, ofLedger path: String, _ fileSystem: any StorageFileSystem) {
        state = Mutex(State(mark: mark, file: fileSystem.smallFile(ReplicaDirectory.markPath(ofLedger: path))))
        update { _ in }
    }

    /// The commit has to be durable.
    func recordCommit(_ acceptor: AcceptorRow, newestSlot: Slot) {
        update {
            $0.position = LedgerPosition(bootCount: $0.position.bootCount, acceptor, newestSlot: max(newestSlot, $0.position.lastSlot))
        }
    }

    /// The ledger's file has to have all commits, durably.
    func recordCheckpoint() { update { $0.chosenUpToInFile = $0.position.chosenUpTo } }

    /// The ledger must commit nothing afterwards.
    func finish() {
        update { $0.isFinal = true }
        state.withLock { $0.file = nil }
    }

    private func update(_ change: (inout LedgerMark) -> Void) {
        state.withLock { state in
            change(&state.mark)
            guard let file = state.file else { return }
            state.mark.withBytes { file.tryOverwrite(with: $0) }
        }
    }
}
