package import DecreeClient
import DecreeClusterFile
import DecreeRDB
import DecreeRESP
package import DecreeRows
import DecreeSharding

/// Writes whole keys into a running cluster. Each key changes atomically, with its TTL, and all requests are idempotent.
///
/// A small value takes one transaction. A large one is built under a temporary name in the key's shard, the *draft*, and then renamed.
package struct KeyWriter {
    /// Returns the given keys that another client has changed, and that must therefore be skipped.
    package typealias ChangedKeys = ([Key]) throws -> Set<Key>

    /// How long to keep retrying while the cluster fails.
    package static let waitSeconds = 60
    /// The TTL of the temporary key in which a large value is built, so that an interrupted run leaves nothing behind.
    private static let draftTTLMilliseconds = 600_000
    /// The size limit of a transaction, and of a batch of requests.
    private static let batchSizeMax = (elements: 1000, bytes: 256 << 10)

    private let target: ImportTarget
    private let replaces: Bool
    private let temporaryKeys: TemporaryKeyNames
    /// Performs the conditional writes. Nil if keys are written unconditionally.
    private let conditionalWriter: WatchedWrites?
    /// The databases in which this writer has already deleted the temporary keys of other runs.
    private var databasesWithoutOldDrafts: Set<Database> = []
    private var pendingWrites: [KeyWrite] = []
    private var pendingBytes = 0

    init(_ target: ImportTarget, replaces: Bool) {
        self.target = target
        self.replaces = replaces
        temporaryKeys = TemporaryKeyNames()
        conditionalWriter = nil
    }

    /// Creates a writer that skips the keys that other clients have changed. It calls `changedKeys` just before each write, and again if a
    /// key changes after that call.
    package init(_ target: ImportTarget, _ temporaryKeys: TemporaryKeyNames, leavingOut changedKeys: @escaping ChangedKeys) {
        self.target = target
        self.temporaryKeys = temporaryKeys
        replaces = true
        conditionalWriter = WatchedWrites(target: target, temporaryKeys: temporaryKeys, changedKeys: changedKeys)
    }

    package mutating func delete(_ key: Key) throws { if replaces { try add([Self.request("DEL", Database.name(of: key))], for: key) } }

    package mutating func write(_ value: SavedValue) throws {
        let digest = try value.digest()
        guard !digest.isEmpty else { return try delete(value.key) }
        let isSmall = digest.elementCount <= Self.batchSizeMax.elements && digest.byteCount <= Self.batchSizeMax.bytes
        guard isSmall || value.kind == .string else {
            try deleteAbandonedDrafts(in: Database(of: value.key))
            return try target.retrying { _ in try writeLarge(value, digest) }
        }
        let isDirect = replaces || value.kind == .string
        let name = isDirect ? Database.name(of: value.key) : draft(of: value.key)
        var requests: [[Bytes]] = []
        try Self.forEachRequest(of: value, named: name, expiresAt: isDirect ? value.expiresAt : nil) { requests.append($0) }
        guard value.kind != .string else { return try add([requests[0] + (replaces ? [] : [Bytes(word: "NX")])], for: value.key) }
        try add(requests + (isDirect ? [] : renameRequests(name, to: value)), for: value.key)
    }

    package mutating func flush() throws {
        pendingBytes = 0
        for (database, writes) in Dictionary(grouping: exchange(&pendingWrites, with: []), by: { Database(of: $0.key) }) {
            if let conditionalWriter {
                for own in Dictionary(grouping: writes, by: { target.cluster.ordinal(owning: $0.key) }).values {
                    _ = try conditionalWriter.send(own)
                }
            } else {
                let requests = writes.flatMap { $0.requests.count > 1 ? Self.transaction($0.requests) : $0.requests }
                try Self.requireNoErrors(try target.retrying { _ in try target.attemptWithoutFailover(requests, in: database) })
            }
        }
    }

    /// Deletes the temporary keys (drafts) of interrupted runs. A run that is still building one notices the loss, and restarts that key.
    private mutating func deleteAbandonedDrafts(in database: Database) throws {
        guard databasesWithoutOldDrafts.insert(database).inserted else { return }
        try target.forEachPageOfKeys(in: database, pattern: Bytes(word: TemporaryKeyNames.draftPattern)) {
            [target, conditionalWriter] names in
            // Call `changedKeys` only so that the caller keeps reading the cluster's log, which the nodes would otherwise discard.
            _ = try conditionalWriter?.changedKeys([])
            if !names.isEmpty { try Self.requireNoErrors(try target.ask(names.map { Self.request("DEL", $0) }, in: database)) }
        }
    }

    private mutating func add(_ requests: [[Bytes]], for key: Key) throws {
        let byteCount = requests.reduce(0) { $0 + Self.batchCost(of: $1) }
        if pendingBytes + byteCount > Self.batchSizeMax.bytes { try flush() }
        pendingWrites.append(KeyWrite(key: key, requests: requests))
        pendingBytes += byteCount
    }

    private func writeLarge(_ value: SavedValue, _ digest: ValueDigest) throws {
        let draft = draft(of: value.key)
        var requests: [[Bytes]] = []
        var byteCount = 0
        @discardableResult func send(_ requests: [[Bytes]]) throws -> [Reply] {
            try Self.requireNoErrors(try target.attemptWithoutFailover(requests, in: Database(of: value.key)))
        }
        var (sentCount, progress) = (0, ThrottledProgressLine())
        func sendPart() throws {
            sentCount += exchange(&byteCount, with: 0)
            progress.print("has sent \(ThrottledProgressLine.sizeText(sentCount)) of \(KeyPlan.text(of: value.key))")
            try send(
                Self.transaction(exchange(&requests, with: []) + [Self.request("PEXPIRE", draft, Bytes(word: Self.draftTTLMilliseconds))]))
        }
        try Self.forEachRequest(of: value, named: draft, expiresAt: nil) { request in
            requests.append(request)
            byteCount += Self.batchCost(of: request)
            if byteCount >= Self.batchSizeMax.bytes { try sendPart() }
        }
        try sendPart()
        // Check the draft's element count, since a flush or another run may have deleted the draft. Only expired fields may be missing.
        func requireWhole(_ count: Reply?) throws {
            guard count != .integer(Int64(digest.elementCount)) else { return }
            if case .integer(let count)? = count, count < digest.elementCount, try count >= value.digest(at: target.time()).elementCount {
                return
            }
            throw QueryError("another client has changed \(KeyText.quoted(draft))")
        }
        let counting = Self.request(Self.countCommand(of: value.kind), draft)
        try requireWhole(try send([counting]).last)
        func sendAtomically(_ requests: [[Bytes]]) throws -> [Reply] {
            try conditionalWriter?.send([KeyWrite(key: value.key, requests: requests)]) ?? send(Self.transaction(requests)).last?.items
                ?? []
        }
        let replies = try sendAtomically([counting] + renameRequests(draft, to: value))
        // No replies mean that another client has written the key, so discard the draft.
        if conditionalWriter != nil, replies.isEmpty { return _ = try send([Self.request("DEL", draft)]) }
        try requireWhole(replies.first)
        // If the rename failed, delete the key. The count check above shows that the value expired, and not that the draft was lost.
        if replaces, replies.last?.errorText != nil { _ = try sendAtomically([Self.request("DEL", Database.name(of: value.key))]) }
    }

    /// Returns the requests that rename the temporary key `draft` to its final name. They set the TTL before the rename, so that an
    /// existing key that is not replaced keeps its own TTL. If the TTL has just run out, the rename fails.
    private func renameRequests(_ draft: Bytes, to value: SavedValue) -> [[Bytes]] {
        let name = Database.name(of: value.key)
        let expiry = value.expiresAt.map { Self.request("PEXPIREAT", draft, Bytes(word: $0)) } ?? Self.request("PERSIST", draft)
        guard replaces else { return [expiry, Self.request("RENAMENX", draft, name), Self.request("DEL", draft)] }
        return [expiry, Self.request("RENAME", draft, name)]
    }

    private func draft(of key: Key) -> Bytes { target.key(named: temporaryKeys.draft, inShardOf: key) }

    private static func forEachRequest(of value: SavedValue, named name: Bytes, expiresAt: Int64?, _ body: ([Bytes]) throws -> Void) throws
    {
        try withoutActuallyEscaping(body) { body in
            let requests = ValueRequests(key: name, expiresAt: expiresAt, times: HeldExpiryTimes(holdsExpiryTimes: false), send: body)
            try requests.write(replaces: true, read: value.forEachChunk)
        }
    }

    @discardableResult static func requireNoErrors(_ replies: [Reply]) throws -> [Reply] {
        let errors = (replies + replies.flatMap(\.items)).lazy.compactMap(\.errorText)
        // Ignore "no such key", which only means that the value expired before its rename.
        guard let error = errors.first(where: { $0 != "ERR no such key" }) else { return replies }
        throw ExitFailure.unavailable("the cluster answers \(error). Some keys may be back already: run the command again to go on")
    }

    private static func countCommand(of kind: KeyKind) -> String {
        switch kind {
        case .string: "EXISTS"
        case .hash: "HLEN"
        case .set: "SCARD"
        case .sortedSet: "ZCARD"
        case .list: "LLEN"
        case .stream: "XLEN"
        }
    }

    /// A request's size for batching. Each word counts as at least 64 bytes, which also bounds the number of commands and elements.
    private static func batchCost(of request: [Bytes]) -> Int { request.reduce(0) { $0 + max($1.count, 64) } }
    private static func request(_ name: String, _ arguments: Bytes...) -> [Bytes] { [Bytes(word: name)] + arguments }
    static func transaction(_ requests: [[Bytes]]) -> [[Bytes]] { [request("MULTI")] + requests + [request("EXEC")] }
}
