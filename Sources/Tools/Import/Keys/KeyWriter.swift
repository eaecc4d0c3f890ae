package import DecreeClient
import DecreeClusterFile
import DecreeRDB
import DecreeRESP
package import DecreeRows
import DecreeSharding

/// Writes whole keys into a running cluster. Each changes at one instant, with its TTL, and all requests bear being sent twice.
///
/// A small value takes one transaction. A large one is built under another name in the key's shard, and then renamed.
package struct KeyWriter {
    /// Returns those of these keys that must not be written any more.
    package typealias ChangedKeys = ([Key]) throws -> Set<Key>

    /// How long the cluster may fail.
    package static let waitSeconds = 60
    /// The draft of an interrupted run goes by itself.
    private static let draftMilliseconds = 600_000
    /// Bounds a transaction, and what is sent at once.
    private static let sizeMax = (elements: 1000, bytes: 256 << 10)

    private let target: ImportTarget
    /// If false, a key that exists stays as it is.
    private let replaces: Bool
    private let toolKeys: ToolKeys
    /// Nil if keys are written whatever has happened to them.
    private let watched: WatchedWrites?
    /// The databases in which the drafts of other runs have been deleted.
    private var cleaned: Set<Database> = []
    private var waiting: [KeyWrite] = []
    private var waitingBytes = 0

    init(_ target: ImportTarget, replaces: Bool) {
        self.target = target
        self.replaces = replaces
        toolKeys = ToolKeys()
        watched = nil
    }

    /// It asks `changedKeys` just before each write, and a key that changes after that makes it ask again.
    package init(_ target: ImportTarget, _ toolKeys: ToolKeys, leavingOut changedKeys: @escaping ChangedKeys) {
        self.target = target
        self.toolKeys = toolKeys
        replaces = true
        watched = WatchedWrites(target: target, toolKeys: toolKeys, changedKeys: changedKeys)
    }

    package mutating func delete(_ key: Key) throws { if replaces { try add([Self.request("DEL", Database.name(of: key))], for: key) } }

    package mutating func write(_ value: SavedValue) throws {
        let digest = try value.digest()
        guard !digest.isEmpty else { return try delete(value.key) }
        let isSmall = digest.elementCount <= Self.sizeMax.elements && digest.byteCount <= Self.sizeMax.bytes
        guard isSmall || value.kind == .string else {
            try deleteFormerDrafts(in: Database(of: value.key))
            return try target.retrying { _ in try writeLarge(value, digest) }
        }
        let isDirect = replaces || value.kind == .string
        let name = isDirect ? Database.name(of: value.key) : draft(of: value.key)
        var requests: [[Bytes]] = []
        try Self.forEachRequest(of: value, named: name, expiresAt: isDirect ? value.expiresAt : nil) { requests.append($0) }
        guard value.kind != .string else { return try add([requests[0] + (replaces ? [] : [Bytes(word: "NX")])], for: value.key) }
        try add(requests + (isDirect ? [] : renaming(name, to: value)), for: value.key)
    }

    package mutating func flush() throws {
        waitingBytes = 0
        for (database, writes) in Dictionary(grouping: exchange(&waiting, with: []), by: { Database(of: $0.key) }) {
            if let watched {
                for own in Dictionary(grouping: writes, by: { target.cluster.ordinal(owning: $0.key) }).values { _ = try watched.send(own) }
            } else {
                let requests: [[Bytes]] = writes.flatMap { $0.requests.count > 1 ? Self.transaction($0.requests) : $0.requests }
                try Self.check(try target.retrying { _ in try target.attemptWithoutLeaving(requests, in: database) })
            }
        }
    }

    /// An interrupted run may have left one. A run that still builds its draft notices the loss, and begins that key again.
    private mutating func deleteFormerDrafts(in database: Database) throws {
        guard cleaned.insert(database).inserted else { return }
        try target.forEachPageOfKeys(in: database, pattern: Bytes(word: ToolKeys.draftPattern)) { [target, watched] names in
            // The caller follows the cluster's log meanwhile, which the nodes would otherwise drop.
            _ = try watched?.changedKeys([])
            if !names.isEmpty { try Self.check(try target.ask(names.map { Self.request("DEL", $0) }, in: database)) }
        }
    }

    private mutating func add(_ requests: [[Bytes]], for key: Key) throws {
        let byteCount: Int = requests.reduce(0) { $0 + Self.cost(of: $1) }
        if waitingBytes + byteCount > Self.sizeMax.bytes { try flush() }
        waiting.append(KeyWrite(key: key, requests: requests))
        waitingBytes += byteCount
    }

    private func writeLarge(_ value: SavedValue, _ digest: ValueDigest) throws {
        let draft = draft(of: value.key)
        var requests: [[Bytes]] = []
        var byteCount = 0
        @discardableResult func send(_ requests: [[Bytes]]) throws -> [Reply] {
            try Self.check(try target.attemptWithoutLeaving(requests, in: Database(of: value.key)))
        }
        var (sentCount, progress) = (0, PeriodicLine())
        func sendPart() throws {
            sentCount += exchange(&byteCount, with: 0)
            progress.print("has sent \(PeriodicLine.size(sentCount)) of \(KeyPlan.text(of: value.key))")
            try send(
                Self.transaction(exchange(&requests, with: []) + [Self.request("PEXPIRE", draft, Bytes(word: Self.draftMilliseconds))]))
        }
        try Self.forEachRequest(of: value, named: draft, expiresAt: nil) { request in
            requests.append(request)
            byteCount += Self.cost(of: request)
            if byteCount >= Self.sizeMax.bytes { try sendPart() }
        }
        try sendPart()
        // A flush or another run may delete the draft. Only the fields that have expired may be missing.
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
            try watched?.send([KeyWrite(key: value.key, requests: requests)]) ?? send(Self.transaction(requests)).last?.items ?? []
        }
        let replies = try sendAtomically([counting] + renaming(draft, to: value))
        // Another client has written the key.
        if watched != nil, replies.isEmpty { return _ = try send([Self.request("DEL", draft)]) }
        try requireWhole(replies.first)
        // Only now is it known that the rename has failed because the value has expired, and not because the draft was lost.
        if replaces, replies.last?.errorText != nil { _ = try sendAtomically([Self.request("DEL", Database.name(of: value.key))]) }
    }

    /// The draft gets the TTL, so that a key which the rename leaves alone keeps its own. If that TTL has just run out, the rename fails.
    private func renaming(_ draft: Bytes, to value: SavedValue) -> [[Bytes]] {
        let name = Database.name(of: value.key)
        let expiry = value.expiresAt.map { Self.request("PEXPIREAT", draft, Bytes(word: $0)) } ?? Self.request("PERSIST", draft)
        guard replaces else { return [expiry, Self.request("RENAMENX", draft, name), Self.request("DEL", draft)] }
        return [expiry, Self.request("RENAME", draft, name)]
    }

    private func draft(of key: Key) -> Bytes { target.key(named: toolKeys.draft, inShardOf: key) }

    private static func forEachRequest(of value: SavedValue, named name: Bytes, expiresAt: Int64?, _ body: ([Bytes]) throws -> Void) throws
    {
        try withoutActuallyEscaping(body) { body in
            let requests = ValueRequests(key: name, expiresAt: expiresAt, times: HeldTimes(isHolding: false), send: body)
            try requests.write(replaces: true, read: value.forEachChunk)
        }
    }

    @discardableResult static func check(_ replies: [Reply]) throws -> [Reply] {
        let errors = (replies + replies.flatMap(\.items)).lazy.compactMap(\.errorText)
        // That is the answer to the rename of a value that has expired.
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

    /// Counts a word as at least 64 bytes, which bounds the number of commands and elements too.
    private static func cost(of request: [Bytes]) -> Int { request.reduce(0) { $0 + max($1.count, 64) } }
    private static func request(_ name: String, _ arguments: Bytes...) -> [Bytes] { [Bytes(word: name)] + arguments }
    static func transaction(_ requests: [[Bytes]]) -> [[Bytes]] { [request("MULTI")] + requests + [request("EXEC")] }
}
