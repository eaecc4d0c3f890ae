import DecreeRows

/// The keys that clients cache (`CLIENT TRACKING`), and for which they need invalidations. Clients are named by their ids.
struct Tracking {
    /// What a client wants.
    struct Mode: Hashable {
        enum Kind: Hashable {
            /// The keys that the client has read are tracked.
            case reads
            /// Only those that it has read right after `CLIENT CACHING YES`.
            case optIn
            /// Not those that it has read right after `CLIENT CACHING NO`.
            case optOut
            /// All keys with one of the prefixes, whether it has read them or not.
            case broadcast(prefixes: [[UInt8]])
        }

        var kind: Kind
        /// The client that gets the invalidations instead.
        var redirect: UInt64?
        /// Set by `CLIENT CACHING`, for the next command.
        var isNextCached: Bool?
        /// The next command has come.
        var isCachingSpent: Bool = false
        /// `NOLOOP`
        var ignoresOwnWrites: Bool = false
        /// Stands for the client in its scripts. It is random, since other nodes' clients have the same ids.
        var tracker: UInt64 = 0

        var isBroadcast: Bool { if case .broadcast = kind { true } else { false } }

        /// `CLIENT CACHING` concerns one command or transaction, also if that reads nothing.
        mutating func beginCommand() {
            if isCachingSpent { isNextCached = nil }
            isCachingSpent = true
        }
    }

    private var readers = KeyReaders()
    private var broadcasts: [UInt64: [[UInt8]]] = [:]
    /// As each client has begun to track.
    private(set) var modes: [UInt64: Mode] = [:]
    /// The users of those clients that may not use all keys.
    private var restrictions: [UInt64: User] = [:]

    var ownWrites = OwnWrites()
    var recent = RecentChanges()
    /// The clients with `NOLOOP`, by their trackers.
    private(set) var writers: [UInt64: UInt64] = [:]

    var keyCount: Int { readers.byKey.count }
    var itemCount: Int { readers.pairCount }
    var prefixCount: Int { Set(broadcasts.values.joined()).count }

    /// Nil ends the client's tracking.
    mutating func set(_ mode: Mode?, for client: UInt64, of user: User?) {
        if let earlier = modes[client] { writers[earlier.tracker] = nil }
        if let mode, mode.ignoresOwnWrites { writers[mode.tracker] = client }
        modes[client] = mode
        if mode == nil { readers.remove(client) }
        if modes.isEmpty {
            ownWrites = OwnWrites()
            recent.stop()
        }
        restrictions[client] = mode != nil && user?.mayUseAllKeys == false ? user : nil
        broadcasts[client] = if case .broadcast(let prefixes)? = mode?.kind { prefixes } else { nil }
    }

    /// Call it before the read is sent, so that no change is missed.
    mutating func reads(_ client: UInt64, _ keys: [[UInt8]]) {
        for key in keys { readers.add(client, to: key) }
    }

    /// Tracks what a script has read. Returns the keys that may have changed since the mark, and so are not tracked.
    mutating func hasRead(_ client: UInt64, _ keys: [Key], since mark: UInt64) -> [Key] {
        var changed: [Key] = []
        for key in keys {
            if recent.mayHaveChanged(key, since: mark, for: client) {
                changed.append(key)
            } else if broadcasts[client] == nil {
                reads(client, [key])
            }
        }
        guard let prefixes = broadcasts[client] else { return changed }
        return changed.filter { key in prefixes.contains { key.starts(with: $0) } }
    }

    /// The keys to evict from the table. They have to be invalidated. A `keysMax` of 0 allows any number, as in Redis.
    func surplus(over keysMax: Int) -> [[UInt8]] {
        keysMax > 0 && keyCount > keysMax ? Array(readers.byKey.keys.prefix(keyCount - keysMax)) : []
    }

    /// Returns the keys that have changed since the client began to read them. The reply may still have their old values.
    mutating func hasRead(_ client: UInt64, _ keys: [[UInt8]]) -> [[UInt8]] {
        let changed = keys.filter { readers.byKey[$0]?.contains(client) != true }
        guard broadcasts[client] != nil else { return changed }
        for key in keys { readers.remove(client, from: key) }
        return changed
    }

    /// Returns the invalidations for these keys. A client gets them only for keys that its user may use. The `writer` gets none, and goes on
    /// tracking the keys, since it may have cached what it has written.
    mutating func changed(_ keys: [[UInt8]], by writer: UInt64? = nil) -> [(client: UInt64, keys: [[UInt8]])] {
        var read: [UInt64: [[UInt8]]] = [:]
        for key in keys {
            for client in readers.removeAll(of: key) where broadcasts[client] == nil {
                if client == writer { readers.add(client, to: key) } else { read[client, default: []].append(key) }
            }
        }
        var told = read.map { (client: $0.key, keys: $0.value) }
        // As in Redis, each prefix has a message of its own.
        for (client, prefixes) in broadcasts where client != writer {
            for prefix in prefixes {
                let named = keys.filter { $0.starts(with: prefix) }
                if !named.isEmpty { told.append((client, named)) }
            }
        }
        guard !restrictions.isEmpty else { return told }
        return told.compactMap { client, keys -> (client: UInt64, keys: [[UInt8]])? in
            guard let user = restrictions[client] else { return (client, keys) }
            let allowed = keys.filter { user.mayUse(Database.name(of: $0)) }
            return allowed.isEmpty ? nil : (client, allowed)
        }
    }

    mutating func forgetKeys() {
        readers = KeyReaders()
        ownWrites = OwnWrites()
        recent.forget()
    }
}
