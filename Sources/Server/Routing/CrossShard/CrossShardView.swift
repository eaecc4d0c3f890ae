import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// The rows of all shards, as one attempt of a command reads them at the coordinator. The view remembers what it has read, so that the
/// prepares, or a final read, can check that nothing has changed. A *run* is one execution of the command on this view.
///
/// A script may name its keys only as it runs, and each would cost a round trip. So after a few misses the view guesses that keys which it
/// has not fetched are absent, and collects them. Such a *dry run* is thrown away: the keys are fetched together, and the script runs
/// again. A dry run may take branches that no real run takes. So nothing that it asks for can fail the command, or become a condition.
final class CrossShardView: ProcedureRows {
    private struct FetchedKey {
        let key: Key
        /// The row as its shard stores it. Nil if the key is absent.
        let row: FoundRow?
        let stamp: Int64?
        /// The row as a run sees it. A collection has its number in this view instead of its shard's id.
        let rowForRun: FetchedRow
    }

    private struct ShardReads {
        /// The shard's time and largest id at the first read of it.
        let moment: PartRead.Moment
        /// The interval from the sending of the first read to its answer, on this node's monotonic clock.
        let readDuring: ClosedRange<Instant>
        var preconditions: Preconditions
        var fetchedKeys: [FetchedKey] = []
    }

    /// How many bytes one command may read from all shards together.
    private static let bytesMax: Int = 128 << 20
    /// How many misses are fetched immediately before dry runs begin. Most scripts miss few keys, and should run only once.
    private static let missesBeforeDryRun: Int = 2
    /// The limit on dry runs. They do not help a script in which each key depends on the one before.
    private static let dryRunsMax: Int = 6
    private static let guessesMax: Int = 65_536
    private static let keysPerBatch: Int = 4096
    /// How many refused prefetches the view tolerates. One locked key makes its shard refuse a whole read, and the view then halves the
    /// read repeatedly to get the other keys.
    private static let refusalsMax: Int = 24

    private(set) var failure: Setback?
    /// Whether `failure` is final for the command. It is then not cleared after a dry run or a refused prefetch.
    private var isAbandoned: Bool = false
    /// The keys that the command has asked for, even if the read failed. Dry runs add no keys.
    private(set) var wantedKeys: Set<Key> = []
    /// The keys that the present dry run has guessed to be absent, without fetching them.
    private var guessedKeys: [Key] = []
    private var refusalsLeft: Int = refusalsMax
    private var missCount: Int = 0
    private var dryRunsLeft: Int
    /// The answers to earlier queries, so that the run after a dry run need not ask the shards again.
    private var cachedAnswers: [Query: Outcome] = [:]
    /// The read that is in flight: its shards, its start, and the closure to call if it is abandoned.
    private var readInFlight: (shards: [String], since: Instant, orElse: () -> Void)?
    private(set) var listsKeys: Bool = false
    private let attempt: TransactionAttempt
    private let links: ShardLinks
    /// A key of the shard from which the function libraries are read. Without one, the shard of the lowest key is used.
    private let librariesKey: Key?
    private let isForWrite: Bool
    private var shards: [String: ShardReads] = [:]
    private var fetchedKeys: [Key: FetchedKey] = [:]
    /// The collections that have been read. Their ids are unique only within a shard, so a run identifies each by its index here, plus 1.
    private var collections: [(shard: String, id: UInt64, key: Key)] = []
    private var readAhead = ReadAhead()
    private var readCount: Int = 0
    private var byteCount: Int = 0
    /// The bytes of prefetched rows. They are counted apart from `byteCount`, so that rows which a real run may never use can't fail it.
    private var prefetchedByteCount: Int = 0

    init(_ attempt: TransactionAttempt, _ links: ShardLinks, firstKey: Key?, mayGuess: Bool, isForWrite: Bool) {
        self.isForWrite = isForWrite
        self.attempt = attempt
        self.links = links
        librariesKey = firstKey
        dryRunsLeft = mayGuess ? Self.dryRunsMax : 0
    }

    /// Always level 3, whatever the shards' levels are. Their logs get the resulting rows instead of the commands, and each shard accepts
    /// only what its own level allows.
    var featureLevel: UInt16 { FeatureLevel.v3.rawValue }

    private var layout: ShardLayout { attempt.layout }

    /// Whether the present run has guessed any key to be absent, which makes it a dry run.
    var hasGuessed: Bool { !guessedKeys.isEmpty }

    /// Returns the unresponsive shards of the read in flight, if that read has lasted for at least `time`.
    func silentShards(awaitedFor time: TimeSpan) -> [String] {
        guard let pendingRead = readInFlight, links.clock.now() - pendingRead.since >= time else { return [] }
        return pendingRead.shards.filter(links.isSilent)
    }

    /// Fails the read that is in flight, and all later ones, with this setback.
    func abandon(_ setback: Setback) {
        guard !isAbandoned else { return }
        if case .final = setback { isAbandoned = true }
        failure = setback
        readInFlight.take()?.orElse()
    }

    // MARK: Reading rows

    func find(_ keys: [Key], completion: @escaping ([FetchedRow]?) -> Void) {
        guard failure == nil else { return completion(nil) }
        if !hasGuessed { wantedKeys.formUnion(keys) }
        let missing: [Key] = keys.filter { fetchedKeys[$0] == nil }
        if !missing.isEmpty { missCount += 1 }
        guard !missing.isEmpty, missCount > Self.missesBeforeDryRun, dryRunsLeft > 0 else {
            return fetch(keys) { [self] in completion(failure == nil ? keys.compactMap { fetchedKeys[$0]?.rowForRun } : nil) }
        }
        guessedKeys += missing
        guard guessedKeys.count <= Self.guessesMax else { return completion(nil) }
        let time: UInt64 = shards.values.map(\.moment.time).max() ?? 0
        completion(keys.map { fetchedKeys[$0]?.rowForRun ?? FetchedRow(row: nil, time: time, elements: nil, isGuess: true) })
    }

    /// Fetches rows before a run starts: those of `keys`, which it needs, and those of `probable`, as far as they can be read.
    func find(_ keys: [Key], andProbably probable: [Key], then: @escaping () -> Void) {
        wantedKeys.formUnion(keys)
        fetch(keys) { [self] in failure == nil ? prefetch(probable, then: then) : then() }
    }

    /// Ends a dry run, and fetches the keys that it has guessed to be absent.
    func fetchGuessedKeys(then: @escaping () -> Void) {
        if !isAbandoned { failure = nil }
        let keys: [Key] = exchange(&guessedKeys, with: [])
        prefetch(keys) { [self] in
            // A dry run that has not paid off uses up most of the remaining ones. Once none is left, the script really fetches each key,
            // and so fails if it needs one that can't be read.
            dryRunsLeft = keys.count > 1 && keys.allSatisfy { fetchedKeys[$0] != nil } ? dryRunsLeft - 1 : dryRunsLeft / 4
            then()
        }
    }

    /// Fetches as many of the keys as possible. A key that is locked or can't be reached is skipped, and does not fail the command.
    private func prefetch(_ keys: [Key], then: @escaping () -> Void) {
        let wanted: [Key] = keys.filter { fetchedKeys[$0] == nil && layout.servingShard(of: $0).map(links.isSilent) == false }
        guard !wanted.isEmpty, failure == nil, refusalsLeft > 0, prefetchedByteCount <= Self.bytesMax / 2 else { return then() }
        let inHalves: () -> Void = { [self] in
            prefetch(Array(wanted.prefix(wanted.count / 2))) { [self] in prefetch(Array(wanted.dropFirst(wanted.count / 2)), then: then) }
        }
        guard wanted.count <= Self.keysPerBatch else { return inHalves() }
        let byteCountBefore: Int = byteCount
        fetch(wanted) { [self] in
            prefetchedByteCount += exchange(&byteCount, with: byteCountBefore) - byteCountBefore
            guard failure != nil, !isAbandoned else { return then() }
            failure = nil
            refusalsLeft -= 1
            if wanted.count > 1 { inHalves() } else { then() }
        }
    }

    /// Drops the prefetched keys that the last run has not used, so that they do not become conditions of the commit. A shard that is left
    /// with nothing to check is dropped too, and is no participant.
    func forgetUnusedKeys() {
        guard !fetchedKeys.keys.allSatisfy(wantedKeys.contains) else { return }
        for (name, shard) in shards {
            let used: [FetchedKey] = shard.fetchedKeys.filter { wantedKeys.contains($0.key) }
            let isNeeded: Bool = !used.isEmpty || shard.fetchedKeys.isEmpty || shard.preconditions != Preconditions(time: shard.moment.time)
            if isNeeded { shards[name]?.fetchedKeys = used } else { shards[name] = nil }
        }
    }

    private func fetch(_ keys: [Key], then: @escaping () -> Void) {
        var seen: Set<Key> = []
        let missing: [Key] = keys.filter { fetchedKeys[$0] == nil && seen.insert($0).inserted }
        guard let grouped = groupByShard(missing), failure == nil else { return then() }
        let inHalves: () -> Void = { [self] in
            guard case .final(let reply)? = failure, reply.isTooLarge, missing.count > 1, byteCount <= Self.bytesMax else { return then() }
            failure = nil
            fetch(Array(missing.prefix(missing.count / 2))) { [self] in fetch(keys, then: then) }
        }
        sendReads(grouped.mapValues { makeRead(of: $0, wantsRows: true) }, orElse: inHalves) { [self] answers in
            for (shard, answer) in answers.sorted(by: { $0.key < $1.key }) {
                for (index, key) in (grouped[shard] ?? []).enumerated() { recordFetchedKey(key, at: index, of: answer, shard) }
            }
            then()
        }
    }

    private func recordFetchedKey(_ key: Key, at index: Int, of answer: PartAnswer, _ shard: String) {
        let row: FoundRow? = FoundRow(answer.rows[index].row)
        var shown: FoundRow? = row
        if case .collection(var collection)? = row?.content {
            collections.append((shard, collection.id, key))
            collection.id = UInt64(collections.count)
            collection.order = answer.order(at: index)
            shown = FoundRow(content: .collection(collection), expiresAt: row?.expiresAt)
        }
        let time: UInt64 = (shards[shard]?.moment ?? answer.moment).time
        let found = FetchedKey(
            key: key, row: row, stamp: answer.stamps[index],
            rowForRun: FetchedRow(row: shown, time: time, elements: [Element](answer.rows[index].elements)))
        fetchedKeys[key] = found
        shards[shard]?.fetchedKeys.append(found)
    }

    // MARK: Other queries

    func answer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        if let known = cachedAnswers[query] { return completion(failure == nil ? known : nil) }
        switch query {
        case .elements: break
        // A dry run may continue a scan, since the command has listed keys before it began to guess.
        case .scan where listsKeys: break
        default: guard !hasGuessed else { return completion(nil) }
        }
        fetchAnswer(query) { [self] outcome in
            if dryRunsLeft > 0 { cachedAnswers[query] = outcome }
            completion(outcome)
        }
    }

    private func fetchAnswer(_ query: Query, completion: @escaping (Outcome?) -> Void) {
        switch query {
        case .elements(let number, let range, let limit):
            guard collections.indices.contains(Int(clamping: number) - 1) else { return completion(.values([])) }
            if let known = readAhead.answer(in: range, of: number, limit: limit) { return completion(known) }
            let (shard, id, key) = collections[Int(number) - 1]
            var read: PartRead = makeRead(of: [key], .elements(of: id, range, limit: limit))
            read.pages = readAhead.pages(beside: range, of: number, id: id, limit: limit)
            sendReads([shard: read], orElse: { completion(nil) }) { [self, read] answers in
                guard answers[shard]?.stamps == [fetchedKeys[key]?.stamp] else { return fail(.conflict) { completion(nil) } }
                readAhead.add(answers[shard]?.pages ?? [], to: read.pages, of: number)
                completion(answers[shard]?.outcomes.first)
            }
        case .modifiedSlots(let keys): fetchVersions(of: keys, completion)
        case .libraries:
            let shard: String = librariesKey.flatMap(layout.servingShard) ?? layout.servingShard(of: layout.firstKey) ?? ""
            sendReads([shard: makeRead(of: [], .libraries)], orElse: { completion(nil) }) { [self] answers in
                let outcome: Outcome? = answers[shard]?.outcomes.first
                recordDigest(of: outcome, \.libraries, in: shard) ? completion(outcome) : fail(.conflict) { completion(nil) }
            }
        case .scan(let cursor, let count, let pattern, let kind, let database):
            scan(
                from: ScanCursor(rawValue: cursor), count: count,
                { .scan(after: $0, count: $1, pattern: pattern, kind: kind, in: database) },
                completion)
        case .randomKey(let seed, _):
            queryAllKeys(query, in: layout.rangesByShard) { outcomes in
                let found: [Outcome]? = outcomes?.filter { $0 != .value(nil) }
                completion(found.map { $0.isEmpty ? .value(nil) : $0[Int(seed % UInt64($0.count))] })
            }
        default: queryAllKeys(.databaseSizes, in: layout.rangesByShard) { completion($0.map(Self.summedDatabaseSizes)) }
        }
    }

    private func fetchVersions(of keys: [Key], _ completion: @escaping (Outcome?) -> Void) {
        wantedKeys.formUnion(keys)
        guard let grouped = groupByShard(keys) else { return completion(nil) }
        sendReads(grouped.mapValues { makeRead(of: [], .modifiedSlots(keys: $0)) }, orElse: { completion(nil) }) { answers in
            var versions: [Key: Int64?] = [:]
            for (shard, answer) in answers {
                if case .integers(let own)? = answer.outcomes.first { versions.merge(zip(grouped[shard] ?? [], own)) { $1 } }
            }
            completion(.integers(keys.map { versions[$0] ?? nil }))
        }
    }

    /// Reads a page of `SCAN`, which continues into the next shard until it is full, as if there were only one shard. A shard that is still
    /// waiting for its keys is skipped, since its source lists them.
    private func scan(
        from start: ScanCursor, count: Int, found: [Key] = [], _ page: @escaping (_ after: UInt64, _ count: Int) -> Query,
        _ completion: @escaping (Outcome?) -> Void
    ) {
        guard let step = ScanStep(at: start, in: layout.cluster) else { return completion(.page(next: 0, keys: found)) }
        let name: String = layout.cluster.shards[step.ordinal].name
        queryAllKeys(page(step.afterRowID, count - found.count), in: layout.rangesByShard.filter { $0.key == name }) { [self] outcomes in
            guard let outcomes else { return completion(nil) }
            var next: UInt64 = 0
            var keys: [Key] = found
            if case .page(let own, let more)? = outcomes.first {
                next = own
                keys = found + more
            }
            let cursor: UInt64 = step.cursor(next: next) ?? 0
            guard next == 0, cursor != 0, keys.count < count else { return completion(.page(next: cursor, keys: keys)) }
            scan(from: ScanCursor(rawValue: cursor), count: count, found: keys, page, completion)
        }
    }

    /// Runs a query over all keys in each shard of `ranges`, and records a digest of the shard's key set as a precondition. The outcomes
    /// come in the order of the shards' names.
    private func queryAllKeys(_ query: Query, in ranges: [String: [KeyBounds]], _ completion: @escaping ([Outcome]?) -> Void) {
        listsKeys = true
        let reads: [String: PartRead] = ranges.mapValues { own in
            var read: PartRead = makeRead(of: [], .keySet, query)
            read.ranges = own
            return read
        }
        sendReads(reads, orElse: { completion(nil) }) { [self] answers in
            guard answers.allSatisfy({ recordDigest(of: $0.value.outcomes[0], \.keySet, in: $0.key) }) else {
                return fail(.conflict) { completion(nil) }
            }
            completion(answers.sorted { $0.key < $1.key }.map { $0.value.outcomes[1] })
        }
    }

    private static func summedDatabaseSizes(_ sizes: [Outcome]) -> Outcome {
        var sums: [Int64] = Array(repeating: 0, count: Database.count)
        for case .integers(let own) in sizes { for (index, size) in zip(sums.indices, own) { sums[index] &+= size ?? 0 } }
        return .integers(sums)
    }

    /// Records the outcome's digest as a precondition of the shard. Returns false if an earlier read has recorded a different one.
    private func recordDigest(of outcome: Outcome?, _ precondition: WritableKeyPath<Preconditions, UInt64?>, in shard: String) -> Bool {
        let digest: UInt64? = outcome.map(Preconditions.digest)
        guard shards[shard]?.preconditions[keyPath: precondition] ?? digest == digest else { return false }
        shards[shard]?.preconditions[keyPath: precondition] = digest
        return true
    }

    private func groupByShard(_ keys: [Key]) -> [String: [Key]]? {
        guard let unowned = keys.first(where: { layout.servingShard(of: $0) == nil }) else {
            return Dictionary(grouping: keys) { layout.servingShard(of: $0) ?? "" }
        }
        failure = .final(.failed(.noShard(unowned, in: layout.cluster)))
        return nil
    }

    private func makeRead(of keys: [Key], wantsRows: Bool = false, _ queries: Query...) -> PartRead {
        var read = PartRead()
        read.holder = attempt.hasLocks ? attempt.id : nil
        read.keys = keys
        read.wantsRows = wantsRows
        read.isForWrite = isForWrite
        read.transaction = Transaction(conditions: [], commands: queries.map(Command.query))
        return read
    }

    private func sendReads(_ reads: [String: PartRead], orElse: @escaping () -> Void, then: @escaping (ConsistentRead.Answers) -> Void) {
        guard failure == nil else { return orElse() }
        let silent: [String] = reads.keys.filter(links.isSilent).sorted()
        guard silent.isEmpty else { return fail(.silentShards(silent), orElse) }
        readCount += reads.count
        let askedAt: Instant = links.clock.now()
        readInFlight = (reads.keys.sorted(), askedAt, orElse)
        ConsistentRead(links: links) { [self] in if readInFlight.take() != nil { fail($0, orElse) } }.sendReads(reads) { [self] answers in
            guard readInFlight.take() != nil else { return }
            for (shard, answer) in answers {
                if shards[shard] == nil {
                    shards[shard] = ShardReads(
                        moment: answer.moment, readDuring: askedAt...max(askedAt, links.clock.now()),
                        preconditions: Preconditions(time: answer.moment.time))
                }
                byteCount += (answer.outcomes + answer.rows.flatMap { [$0.row, $0.elements] }).reduce(0) { $0 + $1.byteCount }
            }
            let text: String = "a command across shards may read \(Self.bytesMax >> 20) MiB, and this one needs more: nothing happened"
            byteCount <= Self.bytesMax ? then(answers) : fail(.final(.failed(.tooLarge(text))), orElse)
        }
    }

    private func fail(_ setback: Setback, _ then: () -> Void) {
        failure = failure ?? setback
        then()
    }

    // MARK: Checking

    var needsValidation: Bool { readCount > 1 }

    /// Validates a run that has written nothing, by asking the shards whether what it read has changed. `completion` gets nil if not: all
    /// the values then existed together at one instant.
    func validateReads(completion: @escaping (Setback?) -> Void) {
        guard needsValidation else { return completion(nil) }
        let ranges: [String: [KeyBounds]] = listsKeys ? layout.rangesByShard : [:]
        var checks: [String: PartRead] = [:]
        for (name, shard) in shards {
            var check: PartRead = shard.preconditions.keySet == nil ? makeRead(of: []) : makeRead(of: [], .keySet)
            check.keys = shard.fetchedKeys.map(\.key)
            check.since = shard.moment
            check.ranges = shard.preconditions.keySet == nil ? [] : ranges[name] ?? []
            checks[name] = check
        }
        ConsistentRead(links: links, failed: completion).sendReads(checks) { [self] answers in
            let isUnchanged: Bool = answers.allSatisfy { name, answer in
                answer.stamps == shards[name]?.fetchedKeys.map(\.stamp)
                    && answer.outcomes.first.map(Preconditions.digest) == shards[name]?.preconditions.keySet
            }
            completion(isUnchanged ? nil : .conflict)
        }
    }

    /// Returns an error text if the writes set a TTL while one shard's time is too far ahead of another's, and otherwise nil. A run carries
    /// expiry times from one shard to another, and a shard that is ahead would expire such a key immediately. A time that is behind the
    /// wall clock counts as the wall clock's, since no reset would cure it.
    func clockSkewError(toWriting writes: [AnyWrite]) -> String? {
        guard shards.count > 1, writes.contains(where: { ($0.operation as? PutRow)?.hasExpiry == true }) else { return nil }
        func lead(of time: UInt64, over instant: Instant) -> Double { Double(time) - Double(instant.nanoseconds) / 1e6 }
        let all: [(name: String, least: Double, most: Double)] = shards.sorted { $0.key < $1.key }.map {
            ($0, lead(of: $1.moment.time, over: $1.readDuring.upperBound), lead(of: $1.moment.time, over: $1.readDuring.lowerBound))
        }
        let wall: Double = lead(of: links.clock.wallMilliseconds(), over: links.clock.now())
        guard let ahead = all.max(by: { $0.least < $1.least }), let behind = all.min(by: { $0.most < $1.most }),
            ahead.least - max(behind.most, wall) > Double(ClockReset.toleratedMilliseconds)
        else { return nil }
        return
            "the time of \(ahead.name) is ahead of that of \(behind.name), so a TTL would be wrong: nothing happened; see DECREE RESETCLOCK"
    }

    /// Returns the transaction that each shard has to prepare: the rows that were read as conditions, and the writes as effects. Every key
    /// that is written has been read before.
    func parts(writing writes: [AnyWrite], watched: [WatchedKey]) -> [String: TransactionAttempt.ShardTransaction] {
        let ranges: [String: [KeyBounds]] = listsKeys || writes.contains(where: \.isFlush) ? layout.rangesByShard : [:]
        var commands: [String: [Command]] = [:]
        for write in writes {
            for name in write.isFlush ? Array(ranges.keys) : [layout.servingShard(of: write.firstKey) ?? ""] {
                commands[name, default: []].append(.mutation(.write(write)))
            }
        }
        let conditions: [String: [WatchedKey]] = Dictionary(grouping: watched) { layout.servingShard(of: $0.key) ?? "" }
        var parts: [String: TransactionAttempt.ShardTransaction] = [:]
        for name in Set(shards.keys).union(commands.keys) {
            let expected: [ExpectedRow] =
                shards[name]?.fetchedKeys.map { ExpectedRow(key: $0.key, content: $0.row?.content, expiresAt: $0.row?.expiresAt) } ?? []
            let effects = Transaction(
                conditions: conditions[name] ?? [], expected: expected, commands: commands[name] ?? [], reply: [])
            parts[name] = (effects.with(preconditions: shards[name]?.preconditions ?? Preconditions(time: 0)), ranges[name] ?? [])
        }
        return parts
    }
}
