import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Gives a slow script, which runs on a thread of its own at the leader, a consistent state of the shard's rows for one run.
///
/// The script claims each key before it reads it, which makes later writes of that key wait. Its read in turn waits for the earlier writes
/// that have not been passed to the table yet. A script that reads many keys switches to a fixed snapshot of that state
/// (`ScriptTableView`), and claims no further keys.
final class SlowScriptRows: ProcedureRows {
    enum Failure: Error {
        /// Data that the script has read has changed although other writers were held back, such as by the expiry of a key.
        case readSetChanged
        /// A long command or a transaction across shards has locked a key that the script needs.
        case keyLocked
        /// A transaction across shards has locked a key that the script needs, and is overdue to commit or abort.
        case lockedByUndecidedTransaction
        /// Another shard has one of these keys.
        case keysMovedToOtherShard([Key])
        /// This replica can't read its table, or the script has been answered already.
        case unavailable
        case tableViewUnreadable
    }

    /// A script that has waited this often for earlier writes, or has read `readsBeforeClaimingAllKeys` keys, blocks the writers of all
    /// keys instead of single ones. That is cheaper: each wait lasts a commit, and each key costs a search among the pending proposals.
    private static let delayedFetchesBeforeClaimingAllKeys: Int = 3
    private static let readsBeforeClaimingAllKeys: Int = 1024

    let featureLevel: UInt16
    let timeLimitExtension: ScriptTimeLimitExtension?
    private(set) var preconditions: Preconditions
    private(set) var failure: Failure?
    /// Whether the script has read a row from the unapplied writes of an earlier slow script. Those writes may yet fail.
    private(set) var hasReadUnappliedWrites: Bool = false

    private weak var replica: Replica?
    private var readSet: [ProcedureResult.KeyAndRow] = []
    /// The key and row of each collection that the script has read, by the collection's ID.
    private var fetchedCollectionsByID: [UInt64: (key: Key, row: FoundRow)] = [:]
    private var delayedFetchCount: Int = 0
    private var tableView: ScriptTableView?
    /// Aborts the script's read that is in flight, by calling its completion with nil.
    private var abortPendingRead: (() -> Void)?
    /// Repeats the script's read that waits for earlier writes.
    private var delayedReadRetry: (() -> Void)?

    /// `time` is fixed for the whole run, and decides which keys the script sees as expired.
    init(_ replica: Replica, at time: UInt64, overtimeMax: TimeSpan) {
        self.replica = replica
        preconditions = Preconditions(time: time)
        featureLevel = replica.status.level.rawValue
        // Never extend the time limit below feature level 6: the client's node may be of an older release, which gives up at its timeout.
        timeLimitExtension = replica.status.level >= .v6 ? ScriptTimeLimitExtension(limit: overtimeMax) : nil
        revokeExtraTimeIfAllKeysClaimed()
    }

    /// Fails the script's run, closes its snapshot of the table, and aborts its read in flight. If the run has failed before, the first
    /// reason stays.
    func fail(_ reason: Failure) {
        failure = failure ?? reason
        delayedReadRetry = nil
        timeLimitExtension?.revoke()
        tableView.take()?.close()
        abortPendingRead.take()?()
    }

    /// The rows that the script has read. Its log entry takes effect only if they are still the same when it is applied.
    var readSetAsExpectedRows: [ExpectedRow] {
        readSet.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt) }
    }

    func retryDelayedRead() { delayedReadRetry.take()?() }

    // MARK: Reading from a fixed snapshot of the table

    var hasTableView: Bool { tableView != nil }

    private var runningScript: ProposalWaitQueue.Waiter? { replica?.proposals.waitQueue.runningScript }

    /// After this many reads through the table's thread, the script reads from a snapshot of the table on its own thread. That never
    /// happens below feature level 3. Other clients can outdate what is read from a snapshot, and only from that level on does the retry
    /// keep them out.
    var readsBeforeOpeningTableView: Int {
        guard let replica, replica.status.level >= .v3, runningScript?.mayReadFromRowsView == true else { return .max }
        return replica.limits.scriptReadCountToOpenRowsView
    }

    func openTableView(completion: @escaping (ScriptTableView?) -> Void) {
        guard let completion = makeAbortableCompletion(completion) else { return }
        openTableView(after: replica?.proposals.newestConflictingProposal(of: .allKeys(isExclusive: false)), completion)
    }

    private func openTableView(after writer: ProposalSummary?, _ completion: @escaping (ScriptTableView?) -> Void) {
        guard let replica else { return fail(.unavailable) }
        if let writer, replica.proposals.containsProposal(writer) {
            delayedReadRetry = { [self] in openTableView(after: writer, completion) }
            return
        }
        replica.openRowsView { [self] rows, machine in
            guard failure == nil else { return }
            tableView = rows.map { ScriptTableView($0, machine, collections: fetchedCollectionsByID) }
            completion(tableView)
        }
    }

    func failIfTableViewFailed() {
        guard let reason = tableView?.failure else { return }
        // Block the writers of all keys for the next run. Otherwise each run could meet a new lock on another of the script's many keys.
        if case .keyLocked = reason { claimKeysToBlockWriters(.allKeys(isExclusive: true)) }
        fail(reason)
    }

    // MARK: Reading the rows of keys

    func fetchRows(_ keys: [Key], completion: @escaping ([FetchedRow]?) -> Void) {
        guard let completion = makeAbortableCompletion(completion) else { return }
        claimKeysToBlockWriters(ReadWriteSet(keys, isExclusive: true))
        if !tryFetchElseScheduleRetry(keys, completion) { delayedFetchCount += 1 }
    }

    /// Reads the rows of `keys` and passes them to `completion`. Returns false if the read first has to wait for earlier writes.
    @discardableResult private func tryFetchElseScheduleRetry(_ keys: [Key], _ completion: @escaping ([FetchedRow]?) -> Void) -> Bool {
        guard let unapplied = rowsFromUnappliedScripts(of: keys) else {
            delayedReadRetry = { [self] in tryFetchElseScheduleRetry(keys, completion) }
            return false
        }
        hasReadUnappliedWrites = hasReadUnappliedWrites || !unapplied.isEmpty
        readRows(keys.filter { unapplied[$0] == nil }) { [self] stored in
            var rest: ArraySlice<FoundRow?> = stored[...]
            let rows: [FoundRow?] = keys.map { unlessExpired(unapplied[$0] ?? rest.removeFirst()) }
            for (key, row) in zip(keys, rows) { addToReadSet(row, of: key) }
            completion(rows.map { FetchedRow(row: $0, expiryClockMilliseconds: preconditions.time) })
        }
        return true
    }

    /// Returns the rows that earlier slow scripts have proposed for `keys`, and that are not applied yet. Reading those, instead of
    /// waiting, lets several scripts on one key share a commit. Nil if the read has to wait: a key's pending writer is no slow script, or
    /// the key is a collection, whose elements only the table has.
    private func rowsFromUnappliedScripts(of keys: [Key]) -> [Key: FoundRow?]? {
        var rows: [Key: FoundRow?] = [:]
        guard lastProposalWriting(anyOf: keys) != nil else { return rows }
        guard keys.count <= Self.readsBeforeClaimingAllKeys else { return nil }
        for key in keys {
            guard let writer = lastProposalWriting(anyOf: [key]) else { continue }
            guard let row = writer.writtenRows[key], row?.content.kind == nil else { return nil }
            rows[key] = .some(row)
        }
        return rows
    }

    private func lastProposalWriting(anyOf keys: [Key]) -> ProposalSummary? {
        replica?.proposals.newestConflictingProposal(of: ReadWriteSet(keys, isExclusive: false))
    }

    private func claimKeysToBlockWriters(_ readWriteSet: ReadWriteSet) {
        let takesAllKeys: Bool =
            delayedFetchCount >= Self.delayedFetchesBeforeClaimingAllKeys || readSet.count >= Self.readsBeforeClaimingAllKeys
        replica?.proposals.waitQueue.claimKeysForRunningScript(takesAllKeys ? .allKeys(isExclusive: true) : readWriteSet)
        revokeExtraTimeIfAllKeysClaimed()
    }

    /// Revokes a script's extra time once it has claimed all keys, since it then blocks every write of the shard.
    private func revokeExtraTimeIfAllKeysClaimed() {
        if runningScript?.summary.readWriteSet.usesWholeDatabase == true { timeLimitExtension?.revoke() }
    }

    private func readRows(_ keys: [Key], then: @escaping ([FoundRow?]) -> Void) {
        guard !keys.isEmpty else { return then([]) }
        read(.rows(keys: keys)) { [self] outcome in
            guard case .items(let items) = outcome, items.count == keys.count else { return fail(.unavailable) }
            then(items.map(FoundRow.init))
        }
    }

    private func unlessExpired(_ row: FoundRow?) -> FoundRow? { isDue(row?.expiresAt, at: preconditions.time) ? nil : row }

    private func addToReadSet(_ row: FoundRow?, of key: Key) {
        readSet.append((key, row))
        if let row, case .collection(let collection) = row.content { fetchedCollectionsByID[collection.id] = (key, row) }
    }

    // MARK: Queries for elements, key lists, libraries and watched keys

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        guard let completion = makeAbortableCompletion(completion) else { return }
        switch query {
        case .elements(let collection, _, _): readElements(query, of: collection, completion)
        case .scan, .count, .databaseSizes, .randomKey:
            // A script that reads from a snapshot has to run again, since the table may have gained keys that the snapshot lacks. That
            // can't happen if the script has blocked all writers.
            guard tableView == nil || runningScript?.summary.readWriteSet.usesWholeDatabase == true else { return fail(.readSetChanged) }
            claimKeysToBlockWriters(.allKeys(isExclusive: true))
            afterPendingWrites(to: .allKeys(isExclusive: false)) { [self] in
                read(.keySet, and: query) { [self] keySet, outcome in
                    if tryRecordDigestPrecondition(of: keySet, \.keySet) { completion(outcome) }
                }
            }
        case .libraries: read(query) { [self] outcome in if tryRecordDigestPrecondition(of: outcome, \.libraries) { completion(outcome) } }
        default:
            claimKeysToBlockWriters(ReadWriteSet(query.keys.all, isExclusive: true))
            afterPendingWrites(to: ReadWriteSet(query.keys.all, isExclusive: false)) { [self] in read(query, then: completion) }
        }
    }

    private func afterPendingWrites(to keys: ReadWriteSet, _ body: @escaping () -> Void) {
        if replica?.proposals.newestConflictingProposal(of: keys) == nil {
            body()
        } else {
            delayedReadRetry = { [self] in afterPendingWrites(to: keys, body) }
        }
    }

    /// Stores the digest of `outcome` as a precondition of the script's log entry. Fails the run if an earlier read of the same data had
    /// another digest. Returns false if the run has failed.
    private func tryRecordDigestPrecondition(of outcome: Outcome, _ field: WritableKeyPath<Preconditions, UInt64?>) -> Bool {
        let digest: UInt64 = Preconditions.digest(of: outcome)
        if digest != preconditions[keyPath: field] ?? digest { fail(.readSetChanged) }
        preconditions[keyPath: field] = digest
        return failure == nil
    }

    /// Reads elements along with their collection's row, and fails the run if that row has changed. The row holds the sum of the elements'
    /// checksums, so an unchanged row means unchanged elements.
    private func readElements(_ query: Query, of collection: UInt64, _ completion: @escaping (Outcome?) -> Void) {
        guard let owner = fetchedCollectionsByID[collection] else { return fail(.unavailable) }
        read(.rows(keys: [owner.key]), and: query) { [self] header, elements in
            guard case .items(let rows) = header, rows.map(FoundRow.init) == [owner.row] else { return fail(.readSetChanged) }
            completion(elements)
        }
    }

    // MARK: Sending reads to the table

    /// Wraps `completion` so that it runs only once, and so that a failure of the run calls it with nil. If the run has failed already,
    /// calls it with nil now, and returns nil.
    private func makeAbortableCompletion<Value>(_ completion: @escaping (Value?) -> Void) -> ((Value?) -> Void)? {
        guard failure == nil else {
            completion(nil)
            return nil
        }
        var open: ((Value?) -> Void)? = completion
        let once: (Value?) -> Void = { value in open.take()?(value) }
        abortPendingRead = { once(nil) }
        return once
    }

    /// Reads both queries in one transaction, so that both answers are as of the same slot.
    private func read(_ first: Query, and second: Query, then: @escaping (Outcome, Outcome) -> Void) {
        read(.transaction(Transaction(conditions: [], commands: [.query(first), .query(second)]))) { [self] outcome in
            guard case .transaction(let outcomes?) = outcome, outcomes.count == 2 else { return fail(.unavailable) }
            then(outcomes[0], outcomes[1])
        }
    }

    private func read(_ query: Query, then: @escaping (Outcome) -> Void) {
        guard let replica else { return fail(.unavailable) }
        replica.read(query, waitingFor: .users) { [self] reply in
            guard failure == nil else { return }
            switch reply.outcome {
            case nil: fail(.unavailable)
            case .failed(.locked)?: fail(.keyLocked)
            case .failed(.undecided)?: fail(.lockedByUndecidedTransaction)
            case .failed(.keysElsewhere)?: fail(.keysMovedToOtherShard(query.keys.all))
            case let outcome?: then(outcome)
            }
        }
    }
}
