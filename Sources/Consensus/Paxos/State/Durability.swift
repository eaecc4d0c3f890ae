import DecreeInvariants

/// A claim whose write has been synced. Only `Durability` creates one, and only from a `SyncReceipt`. `prepare`, `promise` and `accepted`
/// can't be sent without it.
struct DurableClaim: Hashable, Sendable {
    let claim: Claim

    fileprivate init(_ claim: Claim) { self.claim = claim }
}

/// Numbers the ledger's writes, holds each claim until its write is synced, and tracks how much of the log is durable.
struct Durability: Hashable, Sendable {
    private var lastWrite: UInt64 = 0
    private var lastSynced: UInt64 = 0
    /// When the oldest unsynced write was issued, or when the last receipt came if that is later. Nil while all writes are synced.
    private(set) var unsyncedSince: Instant?
    /// The claims that wait for a sync, ascending by write number.
    private var pending: [PendingClaim] = []
    /// The newest promise that was sent, and the newest durable acceptance. They are kept for retransmission.
    var lastPromise: DurableClaim?
    var lastAcceptance: DurableClaim?
    /// The last slot up to which chosen entries are durable in this ledger.
    private var durableUpTo: Slot
    /// The first slot of fetched entries whose write is not synced.
    private var unsyncedFetch: Slot?
    /// The chosen index in the last write that included one.
    private(set) var chosenWritten: Slot
    /// Since when `chosenWritten` lags behind the chosen index. Nil while it does not.
    private(set) var chosenLagsSince: Instant?
    /// How many times longer than usual the chosen index may wait for another write.
    var chosenDelayFactor: Int64 = 1
    /// The ledger's durable chosen index, or a lower one. Only a group with witnesses tracks it.
    private(set) var chosenSynced: Slot

    private struct PendingClaim: Hashable, Sendable {
        let write: UInt64
        let claim: Claim
    }

    init(state: LedgerState, hasWitnesses: Bool, at now: Instant) {
        durableUpTo = state.chosenUpTo
        chosenWritten = state.recordedChosenUpTo
        chosenLagsSince = state.recordedChosenUpTo < state.chosenUpTo ? now : nil
        chosenSynced = hasWitnesses ? state.recordedChosenUpTo : .none
    }

    var pendingCount: Int { pending.count }
    var isStagePending: Bool { pending.contains { if case .enter = $0.claim { true } else { false } } }
    var acknowledgement: Acknowledgement { if case .accept(let message)? = lastAcceptance?.claim { message } else { .none } }

    /// The last slot up to which all chosen entries are synced, including fetched ones.
    var syncedUpTo: Slot { unsyncedFetch.map { min(durableUpTo, $0.previous) } ?? durableUpTo }

    func isAcceptancePending(at ballot: Ballot) -> Bool {
        pending.contains { if case .accept(let message) = $0.claim { message.ballot == ballot } else { false } }
    }

    /// Returns the number of a new write. `chosenUpTo` is the chosen index that the write stores, if any.
    mutating func issueWrite(chosenUpTo: Slot?, at now: Instant) -> UInt64 {
        if let chosenUpTo {
            chosenWritten = chosenUpTo
            chosenLagsSince = nil
            chosenDelayFactor = 1
        }
        unsyncedSince = unsyncedSince ?? now
        lastWrite += 1
        return lastWrite
    }

    /// Holds the claim until all writes issued so far are synced.
    mutating func hold(_ claim: Claim) {
        if case .storeFetchedEntries(let first, _) = claim { unsyncedFetch = unsyncedFetch ?? first }
        pending.append(PendingClaim(write: lastWrite, claim: claim))
    }

    /// Returns the claims that the receipt makes durable. Pass each to `advance` before acting on it.
    mutating func release(_ receipt: SyncReceipt, at now: Instant) -> [DurableClaim] {
        invariant(receipt.upTo > lastSynced && receipt.upTo <= lastWrite, "receipts come in the order of their writes, each once")
        lastSynced = receipt.upTo
        unsyncedSince = lastSynced < lastWrite ? now : nil
        let count = pending.firstIndex { $0.write > receipt.upTo } ?? pending.count
        guard count > 0 else { return [] }
        let durable = pending[..<count].map { DurableClaim($0.claim) }
        pending.removeFirst(count)
        return durable
    }

    /// Extends the durable part of the log. An acceptance counts only at the current `ballot`, since that ballot may overwrite older ones.
    mutating func advance(by durable: DurableClaim, acceptingAt ballot: Ballot) {
        switch durable.claim {
        case .accept(let message) where message.ballot == ballot: durableUpTo = max(durableUpTo, message.upTo)
        case .storeChosenRows(let upTo): durableUpTo = max(durableUpTo, upTo)
        case .storeFetchedEntries(_, let upTo):
            durableUpTo = max(durableUpTo, upTo)
            unsyncedFetch = pending.lazy.compactMap { if case .storeFetchedEntries(let first, _) = $0.claim { first } else { nil } }.first
        case .accept, .prepare, .promise, .enter, .storePeerBoot: break
        }
    }

    /// Resets the durable index for a new ballot. Above the chosen index, that ballot may overwrite what an earlier one made durable. Up to
    /// the chosen index, some rows may not be synced yet, and the earlier ballot's claims no longer count. So new claims replace them.
    mutating func beginBallot(accepted: Acknowledgement, chosenUpTo: Slot) {
        guard lastSynced < lastWrite else { return durableUpTo = accepted.upTo }
        if durableUpTo < chosenUpTo { hold(.storeChosenRows(upTo: chosenUpTo)) }
        if accepted.upTo > chosenUpTo { hold(.accept(accepted)) }
        durableUpTo = min(durableUpTo, chosenUpTo)
    }

    mutating func chosenIndexAdvanced(at now: Instant) { chosenLagsSince = chosenLagsSince ?? now }
    mutating func chosenIndexSynced(upTo slot: Slot) { chosenSynced = slot }
    mutating func postponeChosenIndex(at now: Instant) { chosenLagsSince = now }

    /// Records that the ledger has stored a snapshot up to `end`, in a transaction of its own.
    mutating func snapshotInstalled(upTo end: Slot, chosenUpTo: Slot) {
        chosenWritten = max(chosenWritten, end)
        if chosenWritten >= chosenUpTo { chosenLagsSince = nil }
        durableUpTo = max(durableUpTo, end)
    }

    /// Renumbers the writes so that the last synced one is 0, and returns the offset that was subtracted.
    mutating func renumber() -> UInt64 {
        let offset = lastSynced
        pending = pending.map { PendingClaim(write: $0.write - offset, claim: $0.claim) }
        lastWrite -= offset
        lastSynced = 0
        return offset
    }
}
