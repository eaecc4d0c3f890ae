import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Gives a slow script, which runs on a thread of its own at the leader, a consistent state of the shard's rows for one run.
///
/// The script claims each key before it reads it, which makes later writes of that key wait. Its read in turn waits for the earlier writes
/// that have not been passed to the table yet. A script that reads many keys switches to a fixed snapshot of that state
/// (`ScriptTableView`), and claims no further keys.
final class LockedRows: ProcedureRows {
    enum Failure: Error {
        /// Data that the script has read has changed although other writers were held back, such as by the expiry of a key.
        case conflict
        /// A long command or a transaction across shards has locked a key that the script needs.
        case locked
        /// A transaction across shards has locked a key that the script needs, and is overdue to commit or abort.
        case undecided
        /// Another shard has one of these keys.
        case moved([Key])
        /// This replica can't read its table, or the script has been answered already.
        case unavailable
        case unreadableView
    }

    /// A script that has waited this often for earlier writes, or has read `readsBeforeClaimingAllKeys` keys, blocks the writers of all
    /// keys instead of single ones. That is cheaper: each wait lasts a commit, and each key costs a search among the pending proposals.
    private static let waitsMax: Int = 3
    private static let keysMax: Int = 1024

    let featureLevel: UInt16
    let overtime: ScriptOvertime?
    private(set) var preconditions: Preconditions
    private(set) var failure: Failure?
    /// Whether the script has read a row from the unapplied writes of an earlier slow script. Those writes may yet fail.
    private(set) var usesUnappliedRows: Bool = false

    private weak var replica: Replica?
    private var foundRows: [ProcedureResult.KeyRow] = []
    /// The key and row of each collection that the script has read, by the collection's ID.
    private var collections: [UInt64: (key: Key, row: FoundRow)] = [:]
    private var waitCount: Int = 0
    private var view: ScriptView?
    /// Aborts the script's read that is in flight, by calling its completion with nil.
    private var abortPendingCall: (() -> Void)?
    /// Repeats the script's read that waits for earlier writes.
    private var retryPendingCall: (() -> Void)?

    /// `time` is fixed for the whole run, and decides which keys the script sees as expired.
    init(_ replica: Replica, at time: UInt64, overtimeMax: TimeSpan) {
        self.replica = replica
        preconditions = Preconditions(time: time)
        featureLevel = replica.status.level.rawValue
        // Never extend the time limit below feature level 6: the client's node may be of an older release, which gives up at its timeout.
        overtime = replica.status.level >= .v6 ? ScriptOvertime(limit: overtimeMax) : nil
        withdrawOvertimeIfAllKeysClaimed()
    }

    /// Fails the script's run, closes its snapshot of the table, and aborts its read in flight. If the run has failed before, the first
    /// reason stays.
    func fail(_ reason: Failure) {
        failure = failure ?? reason
        retryPendingCall = nil
        overtime?.withdraw()
        view.take()?.close()
        abortPendingCall.take()?()
    }

    /// The rows that the script has read. Its log entry takes effect only if they are still the same when it is applied.
    var expectedRows: [ExpectedRow] { foundRows.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt) } }

    func tableHasAdvanced() { retryPendingCall.take()?() }

    // MARK: Reading from a fixed snapshot of the table

    var hasView: Bool { view != nil }

    private var waiter: WaitQueue.Waiter? { replica?.proposals.waiting.runningScript }

    /// After this many reads through the table's thread, the script reads from a snapshot of the table on its own thread. That never
    /// happens below feature level 3. Other clients can outdate what is read from a snapshot, and only from that level on does the retry
    /// keep them out.
    var threadSwitchesBeforeView: Int {
        guard let replica, replica.status.level >= .v3, waiter?.mayUseView == true else { return .max }
        return replica.limits.threadSwitchesBeforeView
    }

    func openView(completion: @escaping (ScriptView?) -> Void) {
        guard let completion = beginCall(completion) else { return }
        openView(after: replica?.proposals.lastWriter(of: .allKeys(isExclusive: false)), completion)
    }

    private func openView(after writer: ProposalSummary?, _ completion: @escaping (ScriptView?) -> Void) {
        guard let replica else { return fail(.unavailable) }
        if let writer, replica.proposals.contains(writer) {
            retryPendingCall = { [self] in openView(after: writer, completion) }
            return
        }
        replica.openView { [self] rows, machine in
            guard failure == nil else { return }
            view = rows.map { ScriptView($0, machine, collections: collections) }
            completion(view)
        }
    }

    func adoptViewFailure() {
        guard let reason = view?.failure else { return }
        // Block the writers of all keys for the next run. Otherwise each run could meet a new lock on another of the script's many keys.
        if case .locked = reason { claim(.allKeys(isExclusive: true)) }
        fail(reason)
    }

    // MARK: Reading the rows of keys

    func find(_ keys: [Key], completion: @escaping ([FetchedRow]?) -> Void) {
        guard let completion = beginCall(completion) else { return }
        claim(ReadWriteSet(keys, isExclusive: true))
        if !fetch(keys, completion) { waitCount += 1 }
    }

    /// Reads the rows of `keys` and passes them to `completion`. Returns false if the read first has to wait for earlier writes.
    @discardableResult private func fetch(_ keys: [Key], _ completion: @escaping ([FetchedRow]?) -> Void) -> Bool {
        guard let unapplied = unappliedRows(of: keys) else {
            retryPendingCall = { [self] in fetch(keys, completion) }
            return false
        }
        usesUnappliedRows = usesUnappliedRows || !unapplied.isEmpty
        readRows(keys.filter { unapplied[$0] == nil }) { [self] stored in
            var rest: ArraySlice<FoundRow?> = stored[...]
            let rows: [FoundRow?] = keys.map { unlessExpired(unapplied[$0] ?? rest.removeFirst()) }
            for (key, row) in zip(keys, rows) { recordFoundRow(row, of: key) }
            completion(rows.map { FetchedRow(row: $0, time: preconditions.time) })
        }
        return true
    }

    /// Returns the rows that earlier slow scripts have proposed for `keys`, and that are not applied yet. Reading those, instead of
    /// waiting, lets several scripts on one key share a commit. Nil if the read has to wait: a key's pending writer is no slow script, or
    /// the key is a collection, whose elements only the table has.
    private func unappliedRows(of keys: [Key]) -> [Key: FoundRow?]? {
        var rows: [Key: FoundRow?] = [:]
        guard lastWriter(of: keys) != nil else { return rows }
        guard keys.count <= Self.keysMax else { return nil }
        for key in keys {
            guard let writer = lastWriter(of: [key]) else { continue }
            guard let row = writer.writtenRows[key], row?.content.kind == nil else { return nil }
            rows[key] = .some(row)
        }
        return rows
    }

    private func lastWriter(of keys: [Key]) -> ProposalSummary? {
        replica?.proposals.lastWriter(of: ReadWriteSet(keys, isExclusive: false))
    }

    private func claim(_ readWriteSet: ReadWriteSet) {
        let takesAllKeys: Bool = waitCount >= Self.waitsMax || foundRows.count >= Self.keysMax
        replica?.proposals.waiting.claim(takesAllKeys ? .allKeys(isExclusive: true) : readWriteSet)
        withdrawOvertimeIfAllKeysClaimed()
    }

    /// Revokes a script's extra time once it has claimed all keys, since it then blocks every write of the shard.
    private func withdrawOvertimeIfAllKeysClaimed() { if waiter?.summary.readWriteSet.usesWholeDatabase == true { overtime?.withdraw() } }

    private func readRows(_ keys: [Key], then: @escaping ([FoundRow?]) -> Void) {
        guard !keys.isEmpty else { return then([]) }
        read(.rows(keys: keys)) { [self] outcome in
            guard case .items(let items) = outcome, items.count == keys.count else { return fail(.unavailable) }
            then(items.map(FoundRow.init))
        }
    }

    private func unlessExpired(_ row: FoundRow?) -> FoundRow? { isDue(row?.expiresAt, at: preconditions.time) ? nil : row }

    private func recordFoundRow(_ row: FoundRow?, of key: Key) {
        foundRows.append((key, row))
        if let row, case .collection(let collection) = row.content { collections[collection.id] = (key, row) }
    }

    // MARK: Queries for elements, key lists, libraries and watched keys

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        guard let completion = beginCall(completion) else { return }
        switch query {
        case .elements(let collection, _, _): readElements(query, of: collection, completion)
        case .scan, .count, .databaseSizes, .randomKey:
            // A script that reads from a snapshot has to run again, since the table may have gained keys that the snapshot lacks. That
            // can't happen if the script has blocked all writers.
            guard view == nil || waiter?.summary.readWriteSet.usesWholeDatabase == true else { return fail(.conflict) }
            claim(.allKeys(isExclusive: true))
            afterWrites(to: .allKeys(isExclusive: false)) { [self] in
                read(.keySet, and: query) { [self] keySet, outcome in if recordDigest(of: keySet, \.keySet) { completion(outcome) } }
            }
        case .libraries: read(query) { [self] outcome in if recordDigest(of: outcome, \.libraries) { completion(outcome) } }
        default:
            claim(ReadWriteSet(query.keys.all, isExclusive: true))
            afterWrites(to: ReadWriteSet(query.keys.all, isExclusive: false)) { [self] in read(query, then: completion) }
        }
    }

    private func afterWrites(to keys: ReadWriteSet, _ body: @escaping () -> Void) {
        if replica?.proposals.lastWriter(of: keys) == nil { body() } else { retryPendingCall = { [self] in afterWrites(to: keys, body) } }
    }

    /// Stores the digest of `outcome` as a precondition of the script's log entry. Fails the run if an earlier read of the same data had
    /// another digest. Returns false if the run has failed.
    private func recordDigest(of outcome: Outcome, _ field: WritableKeyPath<Preconditions, UInt64?>) -> Bool {
        let digest: UInt64 = Preconditions.digest(of: outcome)
        if digest != preconditions[keyPath: field] ?? digest { fail(.conflict) }
        preconditions[keyPath: field] = digest
        return failure == nil
    }

    /// Reads elements along with their collection's row, and fails the run if that row has changed. The row holds the sum of the elements'
    /// checksums, so an unchanged row means unchanged elements.
    private func readElements(_ query: Query, of collection: UInt64, _ completion: @escaping (Outcome?) -> Void) {
        guard let owner = collections[collection] else { return fail(.unavailable) }
        read(.rows(keys: [owner.key]), and: query) { [self] header, elements in
            guard case .items(let rows) = header, rows.map(FoundRow.init) == [owner.row] else { return fail(.conflict) }
            completion(elements)
        }
    }

    // MARK: Sending reads to the table

    /// Wraps `completion` so that it runs only once, and so that a failure of the run calls it with nil. If the run has failed already,
    /// calls it with nil now, and returns nil.
    private func beginCall<Value>(_ completion: @escaping (Value?) -> Void) -> ((Value?) -> Void)? {
        guard failure == nil else {
            completion(nil)
            return nil
        }
        var open: ((Value?) -> Void)? = completion
        let once: (Value?) -> Void = { value in open.take()?(value) }
        abortPendingCall = { once(nil) }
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
            case .failed(.locked)?: fail(.locked)
            case .failed(.undecided)?: fail(.undecided)
            case .failed(.keysElsewhere)?: fail(.moved(query.keys.all))
            case let outcome?: then(outcome)
            }
        }
    }
}
