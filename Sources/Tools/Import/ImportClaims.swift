import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeRows
import DecreeSharding
import Foundation

/// The list of imports that postpone expiry times in a cluster (see `HeldExpiryTimes`). It is stored in a key of that cluster, since the
/// imports may run on different machines.
///
/// Each held time belongs to one import: two imports share a band only if their sources have different slots of one Redis Cluster.
struct ImportClaims {
    struct Claim: Codable, Hashable {
        let id: String
        let source: String
        let replicationID: String?
        /// The source's node ID. Nil unless the source is a node of a Redis Cluster.
        let node: String?
        let slots: [ClosedRange<Int>]?
        let band: Range<Int64>
        /// The import's phase. A finished import keeps its claim until all primaries of its Redis Cluster are imported.
        var phase: ImportState.Phase = .writing

        func ownsKey(_ key: Bytes) -> Bool {
            guard let slots else { return true }
            let slot = HashSlot.of(key)
            return slots.contains { $0 ~= slot }
        }

        func isInCluster(of share: SlotOwnership?) -> Bool { share?.nodes.contains { $0 == node } ?? false }
    }

    private static let name = Bytes(word: ImportWriter.markerKeyPrefix + "claims")
    /// A script that replaces the claims if they are unchanged. Its key is a list of chunks of JSON, since the cluster may accept only
    /// short values. The arguments are the number of old chunks, the old chunks and the new ones.
    private static let compareAndSetScript: String = """
        local last = 1 + tonumber(ARGV[1])
        if table.concat(redis.call('LRANGE', KEYS[1], 0, -1)) ~= table.concat(ARGV, '', 2, last) then return 0 end
        redis.call('DEL', KEYS[1])
        for index = last + 1, #ARGV do redis.call('RPUSH', KEYS[1], ARGV[index]) end
        return 1
        """

    /// Serializes the imports of one process, so that they do not make each other retry.
    private static let updateLock = NSLock()

    let key: Bytes
    private let target: ImportTarget

    /// Locates the list of claims. Without `key`, all shards are searched, since the first shard may have changed since it was created.
    init(_ target: ImportTarget, key: Bytes?) throws {
        self.target = target
        let keys = key.map { [$0] } ?? target.keyInEachShard(named: Self.name)
        guard !keys.isEmpty else { throw ExitFailure.configuration("the cluster has no shard") }
        let replies = try target.ask(keys.map { [Bytes(word: "EXISTS"), $0] }, in: .first)
        self.key = keys[replies.firstIndex(of: .integer(1)) ?? 0]
    }

    func all() throws -> [Claim] { try updateClaims { $0 } }

    /// Adds the import to the list unless it is there already. Returns its band: the range into which it shifts expiry times.
    func claim(for state: ImportState) throws -> Range<Int64> {
        try updateClaims { claims in
            if let own = claims.first(where: { $0.id == state.id }) { return own.band }
            claims.removeAll { $0.phase == .finished && $0.isInCluster(of: state.share) && $0.slots == state.share?.slots }
            for other in claims { try Self.requireNoConflict(state, beside: other) }
            let band = try Self.band(for: state, beside: claims.filter { $0.phase != .finished })
            claims.append(
                Claim(
                    id: state.id, source: state.source, replicationID: state.replication?.id, node: state.share?.node,
                    slots: state.share?.slots, band: band))
            return band
        }
    }

    private static func requireNoConflict(_ state: ImportState, beside other: Claim) throws(ExitFailure) {
        let isSibling = other.isInCluster(of: state.share)
        let hasSameStream = other.replicationID != nil && other.replicationID == state.replication?.id
        if hasSameStream && other.phase != .finished || isSibling && other.slots != [] && other.slots == state.share?.slots {
            throw .configuration("\(other.source) is being imported with another --data: go on with that import, or end it with --abandon")
        }
        if isSibling, other.slots != [], state.share?.others.contains(where: { $0.slots == other.slots }) == false {
            throw SlotOwnership.slotsMovedFailure(at: other.source)
        }
        guard state.isMerging || state.band != nil else {
            throw .configuration("the cluster has an import of \(other.source) already: add to it with --merge")
        }
    }

    /// Chooses the range for a new import's held expiry times. It skips a band that is being released, since the releasing import would not
    /// know about the new one.
    private static func band(for state: ImportState, beside others: [Claim]) throws(ExitFailure) -> Range<Int64> {
        let wanted = state.band.map { [$0] } ?? HeldExpiryTimes.bands
        for band in wanted where others.allSatisfy({ $0.band != band || $0.phase == .writing && $0.isInCluster(of: state.share) }) {
            return band
        }
        let sources = others.filter { wanted.contains($0.band) }.map(\.source).joined(separator: ", ")
        throw .configuration("this import can't run beside those of \(sources): first end one of them with --cut-over or --abandon")
    }

    /// Marks the import as finishing. Returns the other imports that still hold times in the band.
    func beginRelease(of id: String, in band: Range<Int64>) throws -> [Claim] {
        try updateClaims { claims in
            if let own = claims.firstIndex(where: { $0.id == id }) { claims[own].phase = .finishing }
            return claims.filter { $0.phase == .writing && $0.band.overlaps(band) }
        }
    }

    /// Marks the import as finished. Returns the primaries of the source's Redis Cluster that have no finished import.
    func finish(_ state: ImportState) throws -> [SlotOwnership.Primary] {
        try updateClaims { claims in
            guard let own = claims.firstIndex(where: { $0.id == state.id }) else { return [] }
            claims[own].phase = .finished
            let finished = claims.filter { $0.id == state.id || $0.phase == .finished && $0.isInCluster(of: state.share) }
            let missing = state.share?.others.filter { other in !finished.contains { $0.slots == other.slots } } ?? []
            if missing.isEmpty { claims.removeAll { finished.contains($0) } }
            // Drop the claim of a primary without slots, since no later import depends on it.
            claims.removeAll { $0.id == state.id && $0.slots == [] }
            return state.share?.slots == [] ? [] : missing
        }
    }

    func remove(_ id: String) throws { try updateClaims { claims in claims.removeAll { $0.id == id } } }

    /// Updates the claims by compare-and-set. `body` runs again if another import changed them first, or if a reply is lost. After a lost
    /// reply, `body` may see its own earlier change.
    private func updateClaims<Value>(_ body: (inout [Claim]) throws -> Value) throws -> Value {
        Self.updateLock.lock()
        defer { Self.updateLock.unlock() }
        return try target.retrying { _ in
            let stored = try target.attempt([[Bytes(word: "LRANGE"), key, Bytes(word: 0), Bytes(word: -1)]], in: .first)[0]
            if let error = stored.errorText { throw QueryError(reply: error) }
            let old = stored.items.compactMap(\.bulk)
            let before = old.isEmpty ? [] : try decode(Bytes(old.joined()))
            var claims = before
            let value = try body(&claims)
            guard claims != before else { return value }
            let text = claims.isEmpty ? [] : Bytes(try JSONEncoder().encode(claims))
            let length = max(target.parser.valueBytesMax, 1)
            let new = stride(from: 0, to: text.count, by: length).map { Bytes(text[$0...].prefix(length)) }
            let words = [Bytes(word: "EVAL"), Bytes(word: Self.compareAndSetScript), Bytes(word: 1), key, Bytes(word: old.count)]
            let reply = try target.attempt([words + old + new], in: .first)[0]
            guard reply == .integer(1) else { throw QueryError(reply: reply.errorText ?? "another import has begun or ended") }
            return value
        }
    }

    private func decode(_ bytes: Bytes) throws -> [Claim] {
        let claims = try? JSONDecoder().decode([Claim].self, from: Data(bytes))
        guard let claims, claims.allSatisfy({ HeldExpiryTimes.bands.contains($0.band) }) else {
            throw ExitFailure.configuration("the key \(KeyText.quoted(key)) is not the list that imports keep there: rename it")
        }
        return claims
    }
}
