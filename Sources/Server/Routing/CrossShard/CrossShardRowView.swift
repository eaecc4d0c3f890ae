import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Gives a command that runs at the coordinator access to the rows of all shards, for one attempt. The view records what it has read, so
/// that the prepares, or a final read, can check that nothing has changed.
///
/// A script may use keys that it has not declared, and fetching each would cost a round trip. So after a few such fetches, the view reports
/// unfetched keys as absent, and collects them. The result of such a *dry run* is discarded: the collected keys are fetched together, and
/// the script runs again. A dry run may take branches that no real run takes. So its reads never fail the command, and the commit does not
/// depend on them.
final class CrossShardRowView: CrossShardRowSource {
    private struct FetchedKey {
        let key: Key
        /// The row as its shard stores it. Nil if the key is absent.
        let storedRow: FoundRow?
        let keyVersion: Int64?
        /// The row as the command sees it. If the row is a collection, its id is replaced by one that is unique across all shards in this
        /// view.
        let rowAsSeenByCommand: FetchedRow
    }

    private struct ShardReadRecord {
        /// The shard's expiry clock and its largest assigned id, both as of the view's first read of this shard.
        let stateAtFirstRead: ParticipantRead.ReadPoint
        /// The interval from the sending of the first read to its answer, on this node's monotonic clock.
        let firstReadRoundTrip: ClosedRange<Instant>
        var preconditions: Preconditions
        var fetchedKeys: [FetchedKey] = []
    }

    private final class ReadInFlight {
        let shards: [String]
        let since: Instant
        /// Called if the read fails or is abandoned.
        let onFailure: () -> Void

        init(shards: [String], since: Instant, onFailure: @escaping () -> Void) {
            self.shards = shards
            self.since = since
            self.onFailure = onFailure
        }
    }

    /// The most bytes that one command may fetch from all shards together.
    private static let fetchedBytesMax: Int = 128 << 20
    /// How many unfetched keys a script may fetch on demand, with a round trip each. Further keys are reported as absent and fetched
    /// together afterwards, and the script is run again. Most scripts need few such fetches, and so run only once.
    private static let rowMissesBeforeDryRun: Int = 2
    /// The most dry runs in one attempt of a script. A dry run executes the script only to collect the keys that it needs. The limit
    /// matters when each key's name depends on the previous key's value, so that every dry run finds just one more key.
    private static let dryRunsMax: Int = 6
    private static let keysAssumedAbsentMax: Int = 65_536
    private static let keysPerPrefetchMax: Int = 4096
    /// How many refused prefetch requests the view tolerates before it stops prefetching. One locked key makes a shard refuse a whole
    /// request. The view then splits the request in halves and retries, to get the other keys.
    private static let prefetchRetriesMax: Int = 24

    private(set) var readFailure: TransactionAttemptFailure?
    /// Whether `readFailure` ends the command. It does not if the read belonged to a prefetch or a dry run: the failure is then cleared,
    /// and the command goes on.
    private var isReadFailureFatal: Bool = false
    /// The keys that the command has asked for, including those whose read failed. Keys that only a dry run asks for are left out, since
    /// the result of a dry run is discarded.
    private(set) var keysRequestedByCommand: Set<Key> = []
    /// The keys that the present execution was told are absent, although they were never fetched. They are fetched together afterwards, and
    /// the script runs again.
    private var keysAssumedAbsent: [Key] = []
    private var prefetchRetriesLeft: Int = prefetchRetriesMax
    private var rowCacheMissCount: Int = 0
    private var dryRunsLeft: Int
    /// The answers to earlier queries, so that a script which is run again on this view need not ask the shards again.
    private var cachedAnswers: [Query: Outcome] = [:]
    private var readInFlight: ReadInFlight?
    private(set) var hasQueriedWholeKeyspace: Bool = false
    private let transactionAttempt: TransactionAttempt
    private let shardLinks: CoordinatorShardLinks
    /// A key that selects the shard from which `FCALL` reads the function libraries. If nil, the shard with the lowest key range is used.
    private let functionLibraryRoutingKey: Key?
    private let commandMayWrite: Bool
    private var readRecordByShard: [String: ShardReadRecord] = [:]
    private var fetchedKeys: [Key: FetchedKey] = [:]
    /// The collections that have been read. Their ids are unique only within a shard, so the command identifies each by its index in this
    /// array, plus 1.
    private var fetchedCollections: [(shard: String, id: UInt64, key: Key)] = []
    private var elementReadAhead = ElementReadAhead()
    private var shardReadCount: Int = 0
    private var fetchedByteCount: Int = 0
    /// The size of the rows that were fetched speculatively. The command may never use them, so they do not count in `fetchedByteCount`,
    /// which fails the command at its limit.
    private var prefetchedByteCount: Int = 0

    init(_ attempt: TransactionAttempt, _ links: CoordinatorShardLinks, firstKey: Key?, allowsDryRuns: Bool, commandMayWrite: Bool) {
        self.commandMayWrite = commandMayWrite
        self.transactionAttempt = attempt
        self.shardLinks = links
        functionLibraryRoutingKey = firstKey
        dryRunsLeft = allowsDryRuns ? Self.dryRunsMax : 0
    }

    /// The feature level at which the command executes: always the oldest supported one. The shards' own levels do not matter, since the
    /// shards receive only the resulting rows, and not the command.
    var featureLevel: UInt16 { FeatureLevel.floor.rawValue }

    private var shardLayout: ShardLayout { transactionAttempt.shardLayout }

    /// Whether the current execution is a dry run: a key was reported to it as absent without being fetched. Its result will be discarded,
    /// and it serves only to collect the keys that the script needs.
    var isDryRun: Bool { !keysAssumedAbsent.isEmpty }

    /// Returns the unresponsive shards of the read in flight, if that read has lasted for at least `time`.
    func shardsStallingRead(forAtLeast time: TimeSpan) -> [String] {
        guard let pendingRead = readInFlight, shardLinks.clock.now() - pendingRead.since >= time else { return [] }
        return pendingRead.shards.filter(shardLinks.isUnresponsive)
    }

    /// Fails the read that is in flight, and all later reads of this view, with `attemptFailure` as the reason.
    func failAllReads(_ attemptFailure: TransactionAttemptFailure) {
        guard !isReadFailureFatal else { return }
        if case .finalReply = attemptFailure { isReadFailureFatal = true }
        readFailure = attemptFailure
        readInFlight.take()?.onFailure()
    }

    // MARK: Reading rows

    func fetchRows(_ keys: [Key], completion: @escaping ([FetchedRow]?) -> Void) {
        guard readFailure == nil else { return completion(nil) }
        if !isDryRun { keysRequestedByCommand.formUnion(keys) }
        let missing = keys.filter { fetchedKeys[$0] == nil }
        if !missing.isEmpty { rowCacheMissCount += 1 }
        guard !missing.isEmpty, rowCacheMissCount > Self.rowMissesBeforeDryRun, dryRunsLeft > 0 else {
            return fetchUncachedKeys(keys) { [self] in
                completion(readFailure == nil ? keys.compactMap { fetchedKeys[$0]?.rowAsSeenByCommand } : nil)
            }
        }
        keysAssumedAbsent += missing
        guard keysAssumedAbsent.count <= Self.keysAssumedAbsentMax else { return completion(nil) }
        let time = readRecordByShard.values.map(\.stateAtFirstRead.time).max() ?? 0
        completion(
            keys.map {
                fetchedKeys[$0]?.rowAsSeenByCommand
                    ?? FetchedRow(row: nil, expiryClockMilliseconds: time, prefetchedElements: nil, isDryRunPlaceholder: true)
            })
    }

    /// Fetches rows before the command executes. `keys` are required. `probable` are prefetched, and are skipped if they can't be read.
    func fetchInitialRows(_ keys: [Key], prefetching probable: [Key], then: @escaping () -> Void) {
        keysRequestedByCommand.formUnion(keys)
        fetchUncachedKeys(keys) { [self] in readFailure == nil ? prefetch(probable, then: then) : then() }
    }

    /// Fetches the keys that were reported as absent to the last dry run, so that the script can run again on real data.
    func fetchKeysAssumedAbsent(then: @escaping () -> Void) {
        if !isReadFailureFatal { readFailure = nil }
        let keys = exchange(&keysAssumedAbsent, with: [])
        prefetch(keys) { [self] in
            // A dry run was useful if it found several keys, and all of them could be fetched. After a useless one, allow only a quarter as
            // many further dry runs. With none left, the script fetches each key on demand, and fails if a key can't be read.
            dryRunsLeft = keys.count > 1 && keys.allSatisfy { fetchedKeys[$0] != nil } ? dryRunsLeft - 1 : dryRunsLeft / 4
            then()
        }
    }

    /// Fetches as many of the keys as possible. A key that is locked or can't be reached is skipped, and does not fail the command.
    private func prefetch(_ keys: [Key], then: @escaping () -> Void) {
        let wanted = keys.filter { fetchedKeys[$0] == nil && shardLayout.servingShard(of: $0).map(shardLinks.isUnresponsive) == false }
        guard !wanted.isEmpty, readFailure == nil, prefetchRetriesLeft > 0, prefetchedByteCount <= Self.fetchedBytesMax / 2 else {
            return then()
        }
        let inHalves: () -> Void = { [self] in
            prefetch(Array(wanted.prefix(wanted.count / 2))) { [self] in prefetch(Array(wanted.dropFirst(wanted.count / 2)), then: then) }
        }
        guard wanted.count <= Self.keysPerPrefetchMax else { return inHalves() }
        let byteCountBefore = fetchedByteCount
        fetchUncachedKeys(wanted) { [self] in
            prefetchedByteCount += exchange(&fetchedByteCount, with: byteCountBefore) - byteCountBefore
            guard readFailure != nil, !isReadFailureFatal else { return then() }
            readFailure = nil
            prefetchRetriesLeft -= 1
            if wanted.count > 1 { inHalves() } else { then() }
        }
    }

    /// Drops the prefetched keys that the command has not used, so that a change to them can't make the commit fail. If nothing else was
    /// read from a shard, that shard is dropped too, and takes no part in the commit.
    func dropUnusedPrefetchedKeys() {
        guard !fetchedKeys.keys.allSatisfy(keysRequestedByCommand.contains) else { return }
        for (name, shard) in readRecordByShard {
            let used = shard.fetchedKeys.filter { keysRequestedByCommand.contains($0.key) }
            let isNeeded: Bool =
                !used.isEmpty || shard.fetchedKeys.isEmpty || shard.preconditions != Preconditions(time: shard.stateAtFirstRead.time)
            if isNeeded { readRecordByShard[name]?.fetchedKeys = used } else { readRecordByShard[name] = nil }
        }
    }

    private func fetchUncachedKeys(_ keys: [Key], then: @escaping () -> Void) {
        var seen: Set<Key> = []
        let missing = keys.filter { fetchedKeys[$0] == nil && seen.insert($0).inserted }
        guard let grouped = groupByShard(missing), readFailure == nil else { return then() }
        let inHalves: () -> Void = { [self] in
            guard case .finalReply(let reply)? = readFailure, reply.isTooLarge, missing.count > 1, fetchedByteCount <= Self.fetchedBytesMax
            else { return then() }
            readFailure = nil
            fetchUncachedKeys(Array(missing.prefix(missing.count / 2))) { [self] in fetchUncachedKeys(keys, then: then) }
        }
        sendReads(grouped.mapValues { makeShardReadRequest(of: $0, wantsRows: true) }, onFailure: inHalves) { [self] answers in
            for (shard, answer) in answers.sorted(by: { $0.key < $1.key }) {
                for (index, key) in (grouped[shard] ?? []).enumerated() { recordFetchedKey(key, at: index, of: answer, shard) }
            }
            then()
        }
    }

    private func recordFetchedKey(_ key: Key, at index: Int, of answer: ParticipantAnswer, _ shard: String) {
        let row = FoundRow(answer.rows[index].row)
        var shown = row
        if case .collection(var collection)? = row?.content {
            fetchedCollections.append((shard, collection.id, key))
            collection.id = UInt64(fetchedCollections.count)
            collection.order = answer.order(at: index)
            shown = FoundRow(content: .collection(collection), expiresAt: row?.expiresAt)
        }
        let time = (readRecordByShard[shard]?.stateAtFirstRead ?? answer.readPoint).time
        let found = FetchedKey(
            key: key, storedRow: row, keyVersion: answer.stamps[index],
            rowAsSeenByCommand: FetchedRow(
                row: shown, expiryClockMilliseconds: time, prefetchedElements: [Element](answer.rows[index].elements))
        )
        fetchedKeys[key] = found
        readRecordByShard[shard]?.fetchedKeys.append(found)
    }

    // MARK: Queries for collection elements, key versions, libraries and key listings

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        if let known = cachedAnswers[query] { return completion(readFailure == nil ? known : nil) }
        switch query {
        case .elements: break
        // A dry run, whose result is discarded, may make only two kinds of query: reads of collection elements, and further pages of a scan
        // that began before the execution became a dry run.
        case .scan where hasQueriedWholeKeyspace: break
        default: guard !isDryRun else { return completion(nil) }
        }
        runQueryAtShards(query) { [self] outcome in
            if dryRunsLeft > 0 { cachedAnswers[query] = outcome }
            completion(outcome)
        }
    }

    private func runQueryAtShards(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        switch query {
        case .elements(let number, let range, let limit):
            guard fetchedCollections.indices.contains(Int(clamping: number) - 1) else { return completion(.values([])) }
            if let known = elementReadAhead.cachedElementsOutcome(in: range, ofCollection: number, limit: limit) {
                return completion(known)
            }
            let (shard, id, key) = fetchedCollections[Int(number) - 1]
            var read = makeShardReadRequest(of: [key], .elements(of: id, range, limit: limit))
            read.pages = elementReadAhead.pagesToPrefetch(around: range, ofCollection: number, idInShard: id, limit: limit)
            sendReads([shard: read], onFailure: { completion(nil) }) { [self, read] answers in
                guard answers[shard]?.stamps == [fetchedKeys[key]?.keyVersion] else {
                    return recordReadFailure(.conflict) { completion(nil) }
                }
                elementReadAhead.cacheFetchedPages(answers[shard]?.pages ?? [], requested: read.pages, ofCollection: number)
                completion(answers[shard]?.outcomes.first)
            }
        case .modifiedSlots(let keys): fetchWatchVersions(of: keys, completion)
        case .libraries:
            let shard: String =
                functionLibraryRoutingKey.flatMap(shardLayout.servingShard) ?? shardLayout.servingShard(of: shardLayout.lowestOwnedKey)
                ?? ""
            sendReads([shard: makeShardReadRequest(of: [], .libraries)], onFailure: { completion(nil) }) { [self] answers in
                let outcome = answers[shard]?.outcomes.first
                recordDigestIfUnchanged(of: outcome, \.libraries, in: shard)
                    ? completion(outcome) : recordReadFailure(.conflict) { completion(nil) }
            }
        case .scan(let cursor, let count, let pattern, let kind, let database):
            scan(
                from: ScanCursor(rawValue: cursor), count: count,
                { .scan(after: $0, count: $1, pattern: pattern, kind: kind, in: database) },
                completion)
        case .randomKey(let seed, _):
            queryWholeKeyspace(query, in: shardLayout.rangesByShard) { outcomes in
                let found = outcomes?.filter { $0 != .value(nil) }
                completion(found.map { $0.isEmpty ? .value(nil) : $0[Int(seed % UInt64($0.count))] })
            }
        default: queryWholeKeyspace(.databaseSizes, in: shardLayout.rangesByShard) { completion($0.map(Self.summedDatabaseSizes)) }
        }
    }

    private func fetchWatchVersions(of keys: [Key], _ completion: @escaping (Outcome?) -> Void) {
        keysRequestedByCommand.formUnion(keys)
        guard let grouped = groupByShard(keys) else { return completion(nil) }
        sendReads(grouped.mapValues { makeShardReadRequest(of: [], .modifiedSlots(keys: $0)) }, onFailure: { completion(nil) }) { answers in
            var versions: [Key: Int64?] = [:]
            for (shard, answer) in answers {
                if case .integers(let own)? = answer.outcomes.first { versions.merge(zip(grouped[shard] ?? [], own)) { $1 } }
            }
            completion(.integers(keys.map { versions[$0] ?? nil }))
        }
    }

    /// Reads a page of `SCAN`, continuing into the next shard until the page is full. A new shard that has not received its keys yet is
    /// skipped, since the shard from which they come still lists them.
    private func scan(
        from start: ScanCursor, count: Int, found: [Key] = [], _ page: @escaping (_ after: UInt64, _ count: Int) -> Query,
        _ completion: @escaping (Outcome?) -> Void
    ) {
        guard let step = ScanPosition(at: start, in: shardLayout.cluster) else { return completion(.page(next: 0, keys: found)) }
        let name = shardLayout.cluster.shards[step.shardOrdinal].name
        queryWholeKeyspace(page(step.afterRowID, count - found.count), in: shardLayout.rangesByShard.filter { $0.key == name }) {
            [self] outcomes in
            guard let outcomes else { return completion(nil) }
            var next: UInt64 = 0
            var keys = found
            if case .page(let own, let more)? = outcomes.first {
                next = own
                keys = found + more
            }
            let cursor = step.nextCursor(nextRowID: next) ?? 0
            guard next == 0, cursor != 0, keys.count < count else { return completion(.page(next: cursor, keys: keys)) }
            scan(from: ScanCursor(rawValue: cursor), count: count, found: keys, page, completion)
        }
    }

    /// Runs a query over all keys in each shard of `ranges`. It also records a digest of each shard's set of keys, so that the commit fails
    /// if keys have been created or deleted since. The outcomes come in the order of the shards' names.
    private func queryWholeKeyspace(_ query: Query, in ranges: [String: [KeyBounds]], _ completion: @escaping ([Outcome]?) -> Void) {
        hasQueriedWholeKeyspace = true
        let reads: [String: ParticipantRead] = ranges.mapValues { own in
            var read = makeShardReadRequest(of: [], .keySet, query)
            read.ranges = own
            return read
        }
        sendReads(reads, onFailure: { completion(nil) }) { [self] answers in
            guard answers.allSatisfy({ recordDigestIfUnchanged(of: $0.value.outcomes[0], \.keySet, in: $0.key) }) else {
                return recordReadFailure(.conflict) { completion(nil) }
            }
            completion(answers.sorted { $0.key < $1.key }.map { $0.value.outcomes[1] })
        }
    }

    private static func summedDatabaseSizes(_ sizes: [Outcome]) -> Outcome {
        var sums: [Int64] = Array(repeating: 0, count: Database.count)
        for case .integers(let own) in sizes { for (index, size) in zip(sums.indices, own) { sums[index] &+= size ?? 0 } }
        return .integers(sums)
    }

    /// Records the outcome's digest, which the shard checks again at the commit. Returns false if an earlier read has recorded a different
    /// digest, because the data has changed in between.
    private func recordDigestIfUnchanged(of outcome: Outcome?, _ precondition: WritableKeyPath<Preconditions, UInt64?>, in shard: String)
        -> Bool
    {
        let digest = outcome.map(Preconditions.digest)
        guard readRecordByShard[shard]?.preconditions[keyPath: precondition] ?? digest == digest else { return false }
        readRecordByShard[shard]?.preconditions[keyPath: precondition] = digest
        return true
    }

    private func groupByShard(_ keys: [Key]) -> [String: [Key]]? {
        guard let unowned = keys.first(where: { shardLayout.servingShard(of: $0) == nil }) else {
            return Dictionary(grouping: keys) { shardLayout.servingShard(of: $0) ?? "" }
        }
        readFailure = .finalReply(.failed(.noShardOwnsKey(unowned, in: shardLayout.cluster)))
        return nil
    }

    private func makeShardReadRequest(of keys: [Key], wantsRows: Bool = false, _ queries: Query...) -> ParticipantRead {
        var read = ParticipantRead()
        read.lockOwner = transactionAttempt.hasLocks ? transactionAttempt.id : nil
        read.keys = keys
        read.wantsRows = wantsRows
        read.isForWrite = commandMayWrite
        read.transaction = Transaction(conditions: [], commands: queries.map(Command.query))
        return read
    }

    private func sendReads(
        _ reads: [String: ParticipantRead], onFailure: @escaping () -> Void,
        then: @escaping (CrossShardConsistentRead.AnswersByShard) -> Void
    ) {
        guard readFailure == nil else { return onFailure() }
        let silent = reads.keys.filter(shardLinks.isUnresponsive).sorted()
        guard silent.isEmpty else { return recordReadFailure(.unresponsiveShards(silent), onFailure) }
        shardReadCount += reads.count
        var reads = reads
        for shard in reads.keys where readRecordByShard[shard] != nil && !transactionAttempt.hasLocks { reads[shard]?.mayBeStale = true }
        let askedAt = shardLinks.clock.now()
        let read = ReadInFlight(shards: reads.keys.sorted(), since: askedAt, onFailure: onFailure)
        readInFlight = read
        CrossShardConsistentRead(shardLinks: shardLinks) { [self] in if tryFinishRead(read) { recordReadFailure($0, onFailure) } }
            .sendReads(reads) {
                [self] answers in
                guard tryFinishRead(read) else { return }
                for (shard, answer) in answers {
                    if readRecordByShard[shard] == nil {
                        readRecordByShard[shard] = ShardReadRecord(
                            stateAtFirstRead: answer.readPoint, firstReadRoundTrip: askedAt...max(askedAt, shardLinks.clock.now()),
                            preconditions: Preconditions(time: answer.readPoint.time))
                    }
                    fetchedByteCount += (answer.outcomes + answer.rows.flatMap { [$0.row, $0.elements] }).reduce(0) { $0 + $1.byteCount }
                }
                let text: String =
                    "a command across shards may read \(Self.fetchedBytesMax >> 20) MiB, and this one needs more: nothing happened"
                fetchedByteCount <= Self.fetchedBytesMax
                    ? then(answers) : recordReadFailure(.finalReply(.failed(.tooLarge(text))), onFailure)
            }
    }

    /// Marks `read` as finished and returns true, unless the read was abandoned. The answer to an abandoned prefetch can arrive late, when
    /// another read is already in flight.
    private func tryFinishRead(_ read: ReadInFlight) -> Bool {
        guard readInFlight === read else { return false }
        readInFlight = nil
        return true
    }

    private func recordReadFailure(_ attemptFailure: TransactionAttemptFailure, _ then: () -> Void) {
        readFailure = readFailure ?? attemptFailure
        then()
    }

    // MARK: Validating the reads and building the prepares

    var readsNeedValidation: Bool { shardReadCount > 1 }

    /// For a command that has written nothing, asks the shards whether the data that it read has changed since. If nothing has changed, all
    /// values existed together at one instant, and `completion` gets nil.
    func validateReads(completion: @escaping (TransactionAttemptFailure?) -> Void) {
        guard readsNeedValidation else { return completion(nil) }
        let ranges = hasQueriedWholeKeyspace ? shardLayout.rangesByShard : [:]
        var checks: [String: ParticipantRead] = [:]
        for (name, shard) in readRecordByShard {
            var check = shard.preconditions.keySet == nil ? makeShardReadRequest(of: []) : makeShardReadRequest(of: [], .keySet)
            check.keys = shard.fetchedKeys.map(\.key)
            check.since = shard.stateAtFirstRead
            check.ranges = shard.preconditions.keySet == nil ? [] : ranges[name] ?? []
            checks[name] = check
        }
        CrossShardConsistentRead(shardLinks: shardLinks, onAttemptFailure: completion).sendReads(checks) { [self] answers in
            let isUnchanged: Bool = answers.allSatisfy { name, answer in
                answer.stamps == readRecordByShard[name]?.fetchedKeys.map(\.keyVersion)
                    && answer.outcomes.first.map(Preconditions.digest) == readRecordByShard[name]?.preconditions.keySet
            }
            completion(isUnchanged ? nil : .conflict)
        }
    }

    /// Returns an error message if the writes set a TTL while one shard's clock is too far ahead of another's. Otherwise returns nil. A
    /// command may copy an expiry time to the shard that is ahead, where the key would expire immediately. A shard clock that lags behind
    /// this node's wall clock counts as equal to the wall clock, since `DECREE RESETCLOCK` can only set clocks back.
    func clockSkewError(forWrites writes: [AnyWrite]) -> String? {
        guard readRecordByShard.count > 1, writes.contains(where: { ($0.operation as? PutRow)?.hasExpiry == true }) else { return nil }
        func lead(of time: UInt64, over instant: Instant) -> Double { Double(time) - Double(instant.nanoseconds) / 1e6 }
        let all: [(name: String, least: Double, most: Double)] = readRecordByShard.sorted { $0.key < $1.key }.map {
            (
                $0, lead(of: $1.stateAtFirstRead.time, over: $1.firstReadRoundTrip.upperBound),
                lead(of: $1.stateAtFirstRead.time, over: $1.firstReadRoundTrip.lowerBound)
            )
        }
        let wall = lead(of: shardLinks.clock.wallMilliseconds(), over: shardLinks.clock.now())
        guard let ahead = all.max(by: { $0.least < $1.least }), let behind = all.min(by: { $0.most < $1.most }),
            ahead.least - max(behind.most, wall) > Double(ClockReset.toleratedLeadMilliseconds)
        else { return nil }
        return
            "the time of \(ahead.name) is ahead of that of \(behind.name), so a TTL would be wrong: nothing happened; see DECREE RESETCLOCK"
    }

    /// Returns the transaction that each shard has to prepare, by shard name. Each transaction applies its writes only if the rows that the
    /// command read are unchanged. This protects the written keys too, since the command reads every key before it writes it.
    func transactionsToPrepare(for result: CrossShardResult, watched: [WatchedKey]) -> [String: TransactionAttempt.ShardTransaction] {
        let writes = result.writes
        let ranges = hasQueriedWholeKeyspace || writes.contains(where: \.isFlush) ? shardLayout.rangesByShard : [:]
        var commands: [String: [Command]] = [:]
        var positions: [String: [UInt32]] = [:]
        for (index, write) in writes.enumerated() {
            for name in write.isFlush ? Array(ranges.keys) : [shardLayout.servingShard(of: write.firstKey) ?? ""] {
                commands[name, default: []].append(.mutation(.write(write)))
                if !result.positions.isEmpty { positions[name, default: []].append(result.positions[index]) }
            }
        }
        let conditions = Dictionary(grouping: watched) { shardLayout.servingShard(of: $0.key) ?? "" }
        var parts: [String: TransactionAttempt.ShardTransaction] = [:]
        for name in Set(readRecordByShard.keys).union(commands.keys) {
            let expected: [ExpectedRow] =
                readRecordByShard[name]?.fetchedKeys.map {
                    ExpectedRow(key: $0.key, content: $0.storedRow?.content, expiresAt: $0.storedRow?.expiresAt)
                } ?? []
            let effects = Transaction(
                conditions: conditions[name] ?? [], expected: expected, commands: commands[name] ?? [], reply: [],
                positions: positions[name] ?? [])
            parts[name] = (
                effects.with(preconditions: readRecordByShard[name]?.preconditions ?? Preconditions(time: 0)), ranges[name] ?? []
            )
        }
        return parts
    }
}
