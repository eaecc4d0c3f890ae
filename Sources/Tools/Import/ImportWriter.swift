import DecreeClient
import DecreeClusterFile
import DecreeRESP
import DecreeRows
import DecreeSharding

/// Writes an import's requests exactly once and in order, whichever process or node fails.
///
/// The requests for one shard and database form a *lane*. They are sent in transactions, each of which also writes its last position into
/// the lane's *marker*, a hash key in that shard. Each transaction watches its marker. After a failure the writer *fences* the lane: it
/// changes the marker and then reads it. A transaction that is still in flight can then no longer commit, and the marker shows whether it
/// did. Lanes that share a request go into one cross-shard transaction.
final class ImportWriter {
    private struct Lane: Hashable {
        let layout: Int
        let shard: Int
        let database: Database
    }

    private struct Transaction {
        let database: Database
        var requests: [ImportRequest] = []
        /// For each lane, the position that this transaction writes into the lane's marker key.
        var markerPositions: [(lane: Lane, position: ImportPosition)] = []
    }

    /// Requests whose transaction was refused, and so had no effect.
    private typealias Refusal = (requests: [ImportRequest], reason: String)

    static let markerKeyPrefix: String = "decree-import:"
    private static let batchWordsMax: Int = 6000
    private static let batchBytesMax: Int = 1 << 20
    private static let connectionsMax: Int = 8

    /// The import's state. Changes must be saved before any request relies on them.
    var state: ImportState
    private var lastSaved: (state: ImportState, time: ContinuousClock.Instant)
    private let folder: ImportFolder
    private let target: ImportTarget
    private let times: HeldExpiryTimes
    /// Reports a request that the cluster refuses. Throws unless the import should skip it.
    private let refuse: (_ messageSubject: String, _ reason: String) throws -> Void
    private var batch: [ImportRequest] = []
    private var batchSize: (words: Int, bytes: Int) = (0, 0)
    /// For each lane, the last position that its marker key is known to hold.
    private var markers: [Lane: ImportPosition] = [:]

    private(set) var expiryWatch: ExpiryWatch?

    /// The lowest stream offset that a later run may read again. The spool can drop everything before it.
    var oldestNeededOffset: Int { lastSaved.state.repair?.offset ?? lastSaved.state.done.offset }

    init(
        _ state: ImportState, _ folder: ImportFolder, _ target: ImportTarget, times: HeldExpiryTimes,
        refuse: @escaping (String, String) throws -> Void
    )
        throws
    {
        self.state = state
        self.folder = folder
        self.target = target
        self.times = times
        self.refuse = refuse
        lastSaved = (state, .now)
        try folder.save(state)
        guard state.phase == .writing else { return }
        try target.retrying { _ in try fence(allLanes) }
        if state.hasLostKeys || state.hasMarkers && markers.isEmpty { throw lostKeysFailure }
    }

    private var allLanes: [Lane] {
        let databases = Database.all.filter { state.databases.contains($0.number) }
        return state.layouts.enumerated().flatMap { index, layout in
            layout.markers.indices.flatMap { shard in databases.map { Lane(layout: index, shard: shard, database: $0) } }
        }
    }

    private func marker(_ lane: Lane) -> Bytes { state.layouts[lane.layout].markers[lane.shard] }

    private func lane(of request: ImportRequest, layout: Int) -> Lane {
        Lane(layout: layout, shard: state.layouts[layout].shard(of: request.database.stored(request.key)), database: request.database)
    }

    private func isDone(_ request: ImportRequest) -> Bool {
        !markers.isEmpty && request.position != .idempotent
            && state.layouts.indices.contains { markers[lane(of: request, layout: $0)].map { request.position <= $0 } ?? false }
    }

    func save() throws {
        if state != lastSaved.state { try folder.save(state) }
        lastSaved = (state, .now)
    }

    /// Reserves a range (band) into which this import shifts expiry times. Call it before creating the first request.
    func claimExpiryBand() throws {
        // An import by scan shifts no expiry times, but needs a claim too: claims also track which Redis Cluster primaries are imported.
        guard times.holdsExpiryTimes || state.isFromServer else { return }
        times.hasLateFields = times.hasLateFields || state.hasLateFields == true
        if state.band == nil, let range = state.heldRange { return times.band = range }
        let claims = try ImportClaims(target, key: state.claimsKey)
        times.band = try claims.claim(for: state)
        state.claimsKey = claims.key
        state.band = times.band
        try save()
    }

    func openExpiryWatch() throws {
        guard state.listsAllHeldKeys != nil, let band = state.band else { return }
        expiryWatch = try ExpiryWatch(try ExpiryList(path: folder.expiryListPath, isNew: state.layouts.isEmpty, band: band), target)
    }

    /// Postpones the expiry of keys that are about to expire. Long work that sends no requests must call this regularly.
    func postponeDueExpiries() throws { try expiryWatch?.postponeDueExpiries(for: self) }

    /// Throws if the source's hash slots have changed or are migrating, since the replication stream shows a moved key as deleted.
    func checkSlots(_ current: SlotOwnership?, of server: SourceServer) throws {
        if let current, !current.isMigrating, current.slots == state.share?.slots { return state.share = current }
        state.hasMovedSlots = true
        try save()
        throw SlotOwnership.slotsMovedFailure(at: server.address.description)
    }

    /// Records that all requests before `position` are done. None of them may still be waiting in the batch.
    func recordProgress(_ position: ImportPosition, database: Int64) throws {
        if state.done < position {
            state.done = position
            state.database = database
        }
        if lastSaved.time.duration(to: .now) > .seconds(1) { try save() }
    }

    func add(_ request: ImportRequest) throws {
        guard request.position > state.done else { return }
        let byteCount = request.byteCount
        if request.kind != .batchable || batchSize.words + request.words.count > Self.batchWordsMax
            || batchSize.bytes + byteCount > Self.batchBytesMax
        {
            try flush()
        }
        if case .clusterWide(let deletesKeys) = request.kind { return try send(clusterWide: request, deletesKeys: deletesKeys) }
        batch.append(request)
        batchSize = (batchSize.words + request.words.count, batchSize.bytes + byteCount)
        if request.kind == .alone { try flush() }
    }

    /// Sends a request that affects all shards. No marker key records its completion, so the state is saved before and after it. After a
    /// crash, it can then be repeated only if nothing was sent after it.
    private func send(clusterWide request: ImportRequest, deletesKeys: Bool) throws {
        if deletesKeys {
            if let other = try ImportClaims(target, key: state.claimsKey).all().first(where: { $0.id != state.id }) {
                try refuse(request.messageSubject, "it would delete the keys of the import of \(other.source)")
                try recordProgress(request.position, database: Int64(request.database.number))
                return try save()
            }
            try verifyMarkers()
            state.hasMarkers = false
            markers = markers.filter { request.words[0].uppercasedText == "FLUSHDB" && $0.key.database != request.database }
        }
        try save()
        let error = try target.askWithoutFailover(request.words, in: request.database).errorText
        if let error, !error.contains("Library not found") { try refuse(request.messageSubject, error) }
        if deletesKeys { try claimExpiryBand() }
        try recordProgress(request.position, database: Int64(request.database.number))
        try save()
    }

    func flush() throws {
        try postponeDueExpiries()
        guard let last = batch.last else { return }
        var requests = exchange(&batch, with: [])
        batchSize = (0, 0)
        try expiryWatch?.recordExpiry(&requests, of: self)
        try write(requests)
        try expiryWatch?.checkForExpiredKeys(of: self)
        try recordProgress(last.position, database: Int64(last.database.number))
    }

    /// Sends requests immediately, ahead of those that `add` has collected.
    func write(_ requests: [ImportRequest]) throws {
        var rest = requests
        var uncertain: [Lane] = []
        var splitCount = 0
        while case let refusal = try target.retrying({ (isRetry) -> Refusal? in
            if isRetry { try fence(uncertain) }
            rest.removeAll(where: isDone)
            try saveStateBeforeSending(for: rest)
            if isRetry, rest.count > 1, !crossShardLanes(of: rest).isEmpty { return (rest, "its round trips may take too long") }
            return try attempt(transactions(of: rest), &uncertain, &splitCount)
        }), let (refused, reason) = refusal {
            rest.removeAll(where: isDone)
            if refused.count > 1 {
                // The whole transaction was refused and had no effect, so retry each half separately.
                try write(Array(rest.prefix(rest.count / 2)))
                return try write(Array(rest.dropFirst(rest.count / 2)))
            }
            guard let index = rest.firstIndex(where: { $0.position == refused[0].position && $0.key == refused[0].key }) else { continue }
            if reason.hasPrefix("ERR the answer takes"), !rest[index].dropsReply {
                rest[index].dropsReply = true
            } else {
                try refuse(rest.remove(at: index).messageSubject, reason)
            }
        }
    }

    /// Returns the lanes that cross-shard requests use. These lanes share one transaction, since separate ones could commit out of order.
    private func crossShardLanes(of requests: [ImportRequest]) -> Set<Lane> {
        let layout = state.layouts.count - 1
        var joined: Set<Lane> = []
        for request in requests where !request.otherKeys.isEmpty {
            let shards = Set<Int>(request.storedKeys.map(state.layouts[layout].shard))
            if shards.count > 1 { joined.formUnion(shards.map { Lane(layout: layout, shard: $0, database: request.database) }) }
        }
        return joined
    }

    private func transactions(of requests: [ImportRequest]) -> [Transaction] {
        let joined = crossShardLanes(of: requests)
        let firstJoined = Dictionary(joined.map { ($0.database, $0) }) { first, _ in first }
        func owner(of lane: Lane) -> Lane { joined.contains(lane) ? firstJoined[lane.database] ?? lane : lane }
        var transactions: [Lane: Transaction] = [:]
        var ends: [Lane: ImportPosition] = [:]
        for request in requests {
            let lane = lane(of: request, layout: state.layouts.count - 1)
            transactions[owner(of: lane), default: Transaction(database: lane.database)].requests.append(request)
            ends[lane] = request.position
        }
        for (lane, end) in ends { transactions[owner(of: lane)]?.markerPositions.append((lane, max(end, markers[lane] ?? end))) }
        return Array(transactions.values)
    }

    private func attempt(_ transactions: [Transaction], _ uncertain: inout [Lane], _ splitCount: inout Int) throws -> Refusal? {
        for start in stride(from: 0, to: transactions.count, by: Self.connectionsMax) {
            let wave: [(transaction: Transaction, client: NodeClient)] =
                try transactions[start...].prefix(Self.connectionsMax).enumerated().map { ($1, try target.client($0)) }
            for (transaction, client) in wave {
                let watch = [Bytes(word: "WATCH")] + transaction.markerPositions.map { marker($0.lane) }
                client.send(ImportTarget.bytes(of: [watch], in: transaction.database))
            }
            // Wait for the reply to `WATCH` before sending the transaction. A delayed `WATCH` would miss the marker change that aborts it.
            for (_, client) in wave {
                if let error = try target.replies(1, from: client)[0].errorText { throw ExitFailure.unavailable("WATCH fails: \(error)") }
            }
            uncertain = wave.flatMap(\.transaction.markerPositions).map(\.lane)
            for (transaction, client) in wave { client.send(ImportTarget.bytes(of: commands(of: transaction), in: transaction.database)) }
            var refusal: Refusal?
            for (transaction, client) in wave {
                let replies = try target.replies(transaction.requests.count + 2 * transaction.markerPositions.count + 2, from: client)
                refusal = try handleReplies(replies, to: transaction, &splitCount) ?? refusal
            }
            if let refusal { return refusal }
        }
        return nil
    }

    private func commands(of transaction: Transaction) -> [[Bytes]] {
        var commands = [[Bytes(word: "MULTI")]] + transaction.requests.map(\.sentWords)
        commands += transaction.markerPositions.map { positionRequest($0.lane) }
        commands += transaction.markerPositions.map { [Bytes(word: "HSET"), marker($0.lane), Bytes(word: "position"), $0.position.text] }
        return commands + [[Bytes(word: "EXEC")]]
    }

    private func handleReplies(_ replies: [Reply], to transaction: Transaction, _ splitCount: inout Int) throws -> Refusal? {
        let requests = transaction.requests
        if case .array(let results)? = replies.last {
            for (mark, former) in zip(transaction.markerPositions, results.dropFirst(requests.count)) {
                try recordMarkerPosition(former, of: mark.lane)
            }
            for mark in transaction.markerPositions { markers[mark.lane] = mark.position }
            state.hasMarkers = true
            // A change may fail because its key expired in the cluster. The repair rewrites such keys, so the error is ignored.
            try expiryWatch?.checkForExpiredKeys(of: self)
            if let repair = state.repair, repair.streamDatabase == nil, state.done.part >= ChangeFollower.firstPart { return nil }
            for case (let request, .error(let text)) in zip(requests, results) {
                do { try refuse(request.messageSubject, text) } catch {
                    state.failure = "\(request.messageSubject): \(text)"
                    try save()
                    throw error
                }
            }
            return nil
        }
        guard let index = replies.firstIndex(where: { $0.errorText != nil }), let text = replies[index].errorText else {
            throw QueryError("a marker was changed meanwhile")
        }
        // A shard may have been split meanwhile. The retry fetches the shards again.
        if QueryError(reply: text).code == .crossshard {
            splitCount += 1
            if splitCount < 20 { throw QueryError(reply: text) }
        }
        return (1...requests.count ~= index ? [requests[index - 1]] : requests, text)
    }

    /// Updates and saves the state before `requests` are sent. The saved state must already list their marker keys and held expiry times.
    private func saveStateBeforeSending(for requests: [ImportRequest]) throws {
        let before = state
        let shards = target.cluster.owners
        if state.layouts.last?.lowerBounds != shards.map(\.keys.lower) {
            let name = Bytes(word: "\(Self.markerKeyPrefix)\(state.id):\(state.layouts.count)")
            let markers = target.keyInEachShard(named: name)
            state.layouts.append(ImportState.Layout(lowerBounds: shards.map(\.keys.lower), markers: markers))
        }
        for request in requests { state.databases.insert(request.database.number) }
        state.holdsKeys = state.holdsKeys || times.hasHeldKeys
        state.holdsFields = state.holdsFields || times.hasHeldFields
        if times.hasLateFields { state.hasLateFields = true }
        if state != before { try save() }
    }

    private func fence(_ lanes: [Lane]) throws {
        for (database, lanes) in Dictionary(grouping: lanes, by: \.database) {
            let fences = lanes.map { [Bytes(word: "HINCRBY"), marker($0), Bytes(word: "fence"), Bytes(word: 1)] }
            let reads = lanes.map(positionRequest)
            let replies = try target.attempt(fences + reads, in: database)
            if let error = replies.lazy.compactMap(\.errorText).first { throw QueryError(reply: error) }
            for (lane, reply) in zip(lanes, replies[lanes.count...]) { try recordMarkerPosition(reply, of: lane) }
        }
    }

    private func positionRequest(_ lane: Lane) -> [Bytes] { [Bytes(word: "HGET"), marker(lane), Bytes(word: "position")] }

    /// Records the position that was read from a lane's marker key. Throws if it has moved backwards, which means that keys were lost.
    private func recordMarkerPosition(_ reply: Reply, of lane: Lane) throws {
        let position = reply.bulk.flatMap(ImportPosition.init(text:))
        guard let known = markers[lane], position.map({ $0 < known }) ?? true else { return markers[lane] = position }
        state.hasLostKeys = true
        try save()
        throw lostKeysFailure
    }

    private var lostKeysFailure: ExitFailure {
        .configuration("the cluster no longer has what the import in \(folder.path) has written: \(ImportState.startOverAdvice)")
    }

    /// Throws if another client has deleted one of the marker keys that record the import's progress, as `FLUSHALL` does.
    func verifyMarkers() throws { try target.retrying { _ in try fence(Array(markers.keys)) } }

    func removeMarkers() throws {
        for (database, lanes) in Dictionary(grouping: allLanes, by: \.database) {
            _ = try target.ask(lanes.map { [Bytes(word: "DEL"), marker($0)] }, in: database)
        }
    }
}
