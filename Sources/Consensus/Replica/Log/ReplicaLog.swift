import DecreeInvariants
import DecreePaxos

/// A replica's use of its ledger. It merges the writes that arrive during a commit into the next one (group commit), reads entries for
/// peers that catch up, and decides when old entries are deleted (compaction).
final class ReplicaLog {
    /// Compaction keeps no entries for a follower that has been silent for this long.
    private static let followerLivenessTimeout: TimeSpan = .milliseconds(30_000)

    private let ledger: any LedgerPort
    private var compactionPolicy: CompactionPolicy
    private let bytesPerLedgerReadMax: Int
    /// The writes that have arrived since the last commit began, merged into one.
    private var pendingWrite: LedgerWrite?
    /// Whether `pendingWrite` is set. This is a separate flag because each turn of the event loop checks it, and comparing `pendingWrite`
    /// with nil would copy the write.
    private(set) var hasPendingWrite: Bool = false
    private(set) var isCommitting: Bool = false
    private var peerRequestsByReadID: [UInt64: PeerLogRequest] = [:]
    private var localCallbacksByReadID: [UInt64: ([SlottedEntry]) -> Void] = [:]
    private var lastReadID: UInt64 = 0
    private(set) var tableDurableUpTo = Slot.none
    /// The ledger has deleted its rows up to here, or soon will.
    private(set) var compactedUpTo: Slot
    /// The chosen index that a restart would find in the ledger.
    private(set) var durableChosenIndex: Slot
    private(set) var hasFreeDiskSpace: Bool = true
    private(set) var catchUpCost = CatchUpCostModel()

    init(_ ledger: any LedgerPort, recovered: LedgerState, tailSlots: Int, bytesPerLedgerReadMax: Int) {
        self.ledger = ledger
        compactedUpTo = recovered.compactedUpTo
        durableChosenIndex = recovered.recordedChosenUpTo
        self.bytesPerLedgerReadMax = bytesPerLedgerReadMax
        compactionPolicy = CompactionPolicy(slotsKeptForCatchUp: tailSlots)
    }

    var pendingPeerReadCount: Int { peerRequestsByReadID.count }

    func addToPendingWrite(_ write: LedgerWrite) {
        if hasPendingWrite { pendingWrite?.merge(write) } else { pendingWrite = write }
        hasPendingWrite = true
    }

    /// Commits the pending write to the ledger, unless a commit is in flight.
    func commit(afterFlushing network: any NetworkPort, _ timing: any TimingPort) {
        guard !isCommitting, hasPendingWrite, let write = pendingWrite.take() else { return }
        hasPendingWrite = false
        isCommitting = true
        compactionPolicy.recordWrittenEntries(write.entries)
        // Wait until the other shards on this thread have queued their messages too, so that one flush of the network sends them all.
        timing.runAfterAllShardsEndIteration { [ledger] in
            // Flush the messages before the local commit, so that the followers commit in parallel with this replica. If the commit began
            // first, its thread could preempt the event loop and delay the messages.
            network.flush()
            ledger.commit(write)
        }
    }

    func readForPeer(_ request: PeerLogRequest) {
        lastReadID += 1
        peerRequestsByReadID[lastReadID] = request
        ledger.read(
            LedgerReadRequest(requestID: lastReadID, from: request.from, through: request.through, byteLimit: bytesPerLedgerReadMax))
    }

    /// Reads log entries for this node itself, and not for a peer. `completion` gets an empty array if slot `from` has been compacted.
    func read(from: Slot, through: Slot, completion: @escaping ([SlottedEntry]) -> Void) {
        lastReadID += 1
        localCallbacksByReadID[lastReadID] = completion
        ledger.read(LedgerReadRequest(requestID: lastReadID, from: from, through: through, byteLimit: bytesPerLedgerReadMax))
    }

    /// Removes and returns the peer's request that a completed ledger read answers. Nil if the read was for this node itself.
    func takePeerRequest(of read: LedgerReadRequest) -> PeerLogRequest? { peerRequestsByReadID.removeValue(forKey: read.requestID) }

    func handleStorageEvent(_ event: StorageEvent) {
        switch event {
        case .ledgerCommitted(let receipt):
            invariant(isCommitting, "each receipt belongs to the one commit in flight")
            isCommitting = false
            durableChosenIndex = max(durableChosenIndex, receipt.chosenUpTo ?? .none)
        case .ledgerEntriesRead(let read, let rows):
            catchUpCost.recordEntrySizes(rows.entries)
            localCallbacksByReadID.removeValue(forKey: read.requestID)?(rows.entries)
        case .snapshotReadyToSend(let offer): catchUpCost.recordSnapshot(offer)
        case .snapshotInstalled(let snapshot):
            compactedUpTo = max(compactedUpTo, snapshot.slot)
            durableChosenIndex = max(durableChosenIndex, snapshot.appliedUpTo)
        case .freeSpaceChanged(let hasFreeSpace): self.hasFreeDiskSpace = hasFreeSpace
        default: break
        }
    }

    /// Deletes the entries that nobody needs, now that the table is durable up to `slot`. `neededSlots` are the first slots that backups,
    /// and peers that are fetching a snapshot, will still ask for.
    func compact(durable slot: Slot, tableBytes: Int, neededSlots: [Slot], of group: Group, at now: Instant) {
        let followers = group.peerProgress.filter { peer in peer.heardAt.map { now <= $0 + Self.followerLivenessTimeout } ?? false }
        // Keep the entries that any live follower has not both acknowledged and applied. A follower that waits for a snapshot has
        // acknowledged nothing to a new leader, so the whole log is kept for it.
        let needed = followers.map { min($0.acknowledged, $0.appliedUpTo).next } + neededSlots
        let upTo = compactionPolicy.lastDeletableSlot(
            durable: slot, chosen: group.chosenUpTo, needed: needed, hasFreeSpace: hasFreeDiskSpace)
        invariant(upTo <= min(slot, group.chosenUpTo), "the log keeps what the table's file lacks, and what is not chosen")
        // While a peer is behind, raise the log's size limit by twice the table's size. The log has to keep all writes that arrive while
        // the peer fetches a snapshot, which takes longer for a larger table. Beyond that size, a new snapshot is cheaper than the log
        // (`CatchUpCostModel`).
        let isAnyBehind = needed.contains { $0 <= tableDurableUpTo }
        ledger.setExtraLogAllowance(bytes: isAnyBehind ? 2 * tableBytes : 0)
        tableDurableUpTo = slot
        compactedUpTo = max(compactedUpTo, min(upTo, group.storedByAllUpTo ?? upTo))
        ledger.compact(upTo: compactedUpTo, durableUpTo: slot)
    }
}
