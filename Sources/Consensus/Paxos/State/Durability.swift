import DecreeInvariants

/// Proof that the ledger write behind a `Claim` has been synced. Only `Durability` creates one, and only from a `SyncReceipt`. The messages
/// `prepare`, `promise` and `accepted` can't be sent without it.
struct DurableClaim: Hashable, Sendable {
    let claim: Claim

    fileprivate init(_ claim: Claim) { self.claim = claim }
}

/// Numbers the ledger's writes, holds back whatever depends on a write (a `Claim`) until it is synced, and tracks the durable log.
struct Durability: Hashable, Sendable {
    private var lastWriteNumber: UInt64 = 0
    private var lastSyncedNumber: UInt64 = 0
    /// Since when the ledger has had unsynced writes without completing a sync. Nil while all writes are synced.
    private(set) var unsyncedSince: Instant?
    private var pendingClaims: [PendingClaim] = []
    /// The newest promise that was sent, and the newest durable acceptance. They are kept for retransmission.
    var lastPromise: DurableClaim?
    var lastAcceptance: DurableClaim?
    /// The last slot up to which chosen entries are durable in this ledger.
    private var durableUpTo: Slot
    /// The first slot that was fetched from a peer and is not synced yet. Nil if there is none.
    private var firstUnsyncedFetchedSlot: Slot?
    /// The chosen index in the last write that included one.
    private(set) var writtenChosenIndex: Slot
    /// Since when `writtenChosenIndex` lags behind the chosen index. Nil while it does not.
    private(set) var chosenIndexUnsavedSince: Instant?
    /// Multiplies the time that a new chosen index may wait to be stored along with another write.
    var chosenIndexDelayFactor: Int64 = 1
    /// A lower bound on the chosen index that the ledger has synced. Only a group with witnesses keeps it up to date.
    private(set) var syncedChosenIndex: Slot

    private struct PendingClaim: Hashable, Sendable {
        let writeNumber: UInt64
        let claim: Claim
    }

    init(state: LedgerState, hasWitnesses: Bool, at now: Instant) {
        durableUpTo = state.chosenUpTo
        writtenChosenIndex = state.recordedChosenUpTo
        chosenIndexUnsavedSince = state.recordedChosenUpTo < state.chosenUpTo ? now : nil
        syncedChosenIndex = hasWitnesses ? state.recordedChosenUpTo : .none
    }

    var pendingClaimCount: Int { pendingClaims.count }
    var isStagePending: Bool { pendingClaims.contains { if case .enterStage = $0.claim { true } else { false } } }
    var acknowledgement: Acknowledgement { if case .accept(let message)? = lastAcceptance?.claim { message } else { .none } }

    /// The last slot up to which all chosen entries are synced, including fetched ones.
    var syncedUpTo: Slot { firstUnsyncedFetchedSlot.map { min(durableUpTo, $0.previous) } ?? durableUpTo }

    func isAcceptancePending(at ballot: Ballot) -> Bool {
        pendingClaims.contains { if case .accept(let message) = $0.claim { message.ballot == ballot } else { false } }
    }

    /// Returns the number of a new write. `chosenUpTo` is the chosen index that the write stores, if any.
    mutating func issueWrite(chosenUpTo: Slot?, at now: Instant) -> UInt64 {
        if let chosenUpTo {
            writtenChosenIndex = chosenUpTo
            chosenIndexUnsavedSince = nil
            chosenIndexDelayFactor = 1
        }
        unsyncedSince = unsyncedSince ?? now
        lastWriteNumber += 1
        return lastWriteNumber
    }

    /// Holds the claim until all writes issued so far are synced.
    mutating func holdUntilSynced(_ claim: Claim) {
        if case .storeFetchedEntries(let first, _) = claim { firstUnsyncedFetchedSlot = firstUnsyncedFetchedSlot ?? first }
        pendingClaims.append(PendingClaim(writeNumber: lastWriteNumber, claim: claim))
    }

    /// Removes and returns the claims whose writes `receipt` shows to be synced. Pass each to `extendDurableLog` before acting on it.
    mutating func takeSyncedClaims(_ receipt: SyncReceipt, at now: Instant) -> [DurableClaim] {
        invariant(
            receipt.upTo > lastSyncedNumber && receipt.upTo <= lastWriteNumber, "receipts come in the order of their writes, each once")
        lastSyncedNumber = receipt.upTo
        unsyncedSince = lastSyncedNumber < lastWriteNumber ? now : nil
        let count = pendingClaims.firstIndex { $0.writeNumber > receipt.upTo } ?? pendingClaims.count
        guard count > 0 else { return [] }
        let durable = pendingClaims[..<count].map { DurableClaim($0.claim) }
        pendingClaims.removeFirst(count)
        return durable
    }

    /// Raises `durableUpTo` after a sync. Accepted entries count only if they are of the current `ballot`, which may overwrite older ones.
    mutating func extendDurableLog(by durable: DurableClaim, acceptingAt ballot: Ballot) {
        switch durable.claim {
        case .accept(let message) where message.ballot == ballot: durableUpTo = max(durableUpTo, message.upTo)
        case .storeChosenRows(let upTo): durableUpTo = max(durableUpTo, upTo)
        case .storeFetchedEntries(_, let upTo):
            durableUpTo = max(durableUpTo, upTo)
            firstUnsyncedFetchedSlot =
                pendingClaims.lazy.compactMap { if case .storeFetchedEntries(let first, _) = $0.claim { first } else { nil } }.first
        case .accept, .prepare, .promise, .enterStage, .storePeerBoot, .recordGrants: break
        }
    }

    /// Recomputes `durableUpTo` for a new ballot, which may overwrite any entry above the chosen index. If writes are still unsynced, their
    /// claims belong to the earlier ballot and no longer count, so this adds new claims for them.
    mutating func beginBallot(accepted: Acknowledgement, chosenUpTo: Slot) {
        guard lastSyncedNumber < lastWriteNumber else { return durableUpTo = accepted.upTo }
        if durableUpTo < chosenUpTo { holdUntilSynced(.storeChosenRows(upTo: chosenUpTo)) }
        if accepted.upTo > chosenUpTo { holdUntilSynced(.accept(accepted)) }
        durableUpTo = min(durableUpTo, chosenUpTo)
    }

    mutating func chosenIndexAdvanced(at now: Instant) { chosenIndexUnsavedSince = chosenIndexUnsavedSince ?? now }
    mutating func chosenIndexSynced(upTo slot: Slot) { syncedChosenIndex = slot }
    mutating func postponeChosenIndexWrite(at now: Instant) { chosenIndexUnsavedSince = now }

    /// Records that the ledger has stored a snapshot up to `end`, in a transaction of its own.
    mutating func snapshotInstalled(upTo end: Slot, chosenUpTo: Slot) {
        writtenChosenIndex = max(writtenChosenIndex, end)
        if writtenChosenIndex >= chosenUpTo { chosenIndexUnsavedSince = nil }
        durableUpTo = max(durableUpTo, end)
    }

    mutating func renumberWrites() -> UInt64 {
        let offset = lastSyncedNumber
        pendingClaims = pendingClaims.map { PendingClaim(writeNumber: $0.writeNumber - offset, claim: $0.claim) }
        lastWriteNumber -= offset
        lastSyncedNumber = 0
        return offset
    }
}
