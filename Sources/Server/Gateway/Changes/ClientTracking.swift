import DecreeRows

/// The server's side of client-side caching (`CLIENT TRACKING`): records which clients cache which keys, and works out who needs an
/// invalidation when keys change. As in Redis, a key is tracked from a read until its next invalidation. Clients are named by their ids.
struct ClientTracking {
    /// The options that a client has given to `CLIENT TRACKING`.
    struct Mode: Hashable {
        enum Kind: Hashable {
            /// The keys that the client has read are tracked.
            case everyKeyRead
            /// Only the keys that the client reads right after `CLIENT CACHING YES` are tracked.
            case optIn
            /// The keys that the client reads are tracked, except right after `CLIENT CACHING NO`.
            case optOut
            /// All keys with one of the prefixes are tracked, whether the client has read them or not.
            case broadcast(BroadcastPrefixes)
        }

        var kind: Kind
        /// The id of the client that gets the invalidations instead of this one (`REDIRECT`).
        var redirectClientID: UInt64?
        /// Whether the next command's keys are cached, as chosen by `CLIENT CACHING`. Nil if the client has made no choice.
        var cachesNextCommandKeys: Bool?
        /// Whether a command has begun since `cachesNextCommandKeys` was set. If so, the next command resets the choice, because `CLIENT CACHING`
        /// applies to one command only.
        var resetsCachingOnNextCommand: Bool = false
        /// Whether the client wants no invalidations for its own writes (`NOLOOP`).
        var ignoresOwnWrites: Bool = false
        /// A random number that is logged with each of the client's scripts, so that `NOLOOP` can tell which key changes this client made.
        /// The client's id can't be used for that, since it is unique only within one node.
        var noLoopScriptToken: UInt64 = 0

        var isBroadcast: Bool { if case .broadcast = kind { true } else { false } }

        /// Called when a command or transaction begins. Resets a `CLIENT CACHING YES|NO` that applied to the previous one, even if that one
        /// read no key.
        mutating func expireCachingChoice() {
            if resetsCachingOnNextCommand { cachesNextCommandKeys = nil }
            resetsCachingOnNextCommand = true
        }
    }

    private var trackedKeys = TrackedKeyIndex()
    private var broadcastPrefixesByClient: [UInt64: BroadcastPrefixes] = [:]
    /// Each tracking client's options, as they were when it turned tracking on.
    private(set) var modesByClient: [UInt64: Mode] = [:]
    /// The ACL users of those tracking clients that may not access every key, by client id.
    private var keyRestrictedUsersByClient: [UInt64: User] = [:]

    var noLoopWrites = PendingNoLoopWrites()
    var recentKeyChanges = RecentKeyChanges()
    /// The ids of the `NOLOOP` clients, by the random token that their scripts carry.
    private(set) var noLoopClientsByScriptToken: [UInt64: UInt64] = [:]

    var keyCount: Int { trackedKeys.clientsByKey.count }
    var clientKeyPairCount: Int { trackedKeys.clientKeyPairCount }
    var broadcastPrefixCount: Int { Set(broadcastPrefixesByClient.values.lazy.flatMap(\.all)).count }

    /// Sets a client's tracking options. A nil `mode` ends its tracking.
    mutating func set(_ mode: Mode?, for client: UInt64, of user: User?) {
        if let earlier = modesByClient[client] { noLoopClientsByScriptToken[earlier.noLoopScriptToken] = nil }
        if let mode, mode.ignoresOwnWrites { noLoopClientsByScriptToken[mode.noLoopScriptToken] = client }
        modesByClient[client] = mode
        if mode == nil { trackedKeys.remove(client) }
        if modesByClient.isEmpty {
            noLoopWrites = PendingNoLoopWrites()
            recentKeyChanges.stopRecording()
        }
        keyRestrictedUsersByClient[client] = mode != nil && user?.mayAccessAllKeys == false ? user : nil
        broadcastPrefixesByClient[client] = if case .broadcast(let prefixes)? = mode?.kind { prefixes } else { nil }
    }

    /// Tracks keys that a client is about to read. Tracking begins before the read is sent, so that no change is missed.
    mutating func trackKeysToRead(_ client: UInt64, _ keys: [[UInt8]]) {
        for key in keys { trackedKeys.add(client, to: key) }
    }

    /// Starts tracking the keys that a script has read. Keys that may have changed since the script was sent are not tracked, but returned
    /// for the caller to invalidate. `mark` is the value that the change counter of `recentKeyChanges` had when the script was sent.
    mutating func trackScriptKeysAndListChanged(_ client: UInt64, _ keys: [Key], since mark: UInt64) -> [Key] {
        var changed: [Key] = []
        for key in keys {
            if recentKeyChanges.mayHaveChanged(key, since: mark, for: client) {
                changed.append(key)
            } else if broadcastPrefixesByClient[client] == nil {
                trackKeysToRead(client, [key])
            }
        }
        guard let prefixes = broadcastPrefixesByClient[client] else { return changed }
        return changed.filter(prefixes.matches)
    }

    /// Returns the tracked keys beyond `keysMax`, which the caller evicts by invalidating them. A `keysMax` of 0 allows any number, as in
    /// Redis.
    func keysToEvict(beyondLimit keysMax: Int) -> [[UInt8]] {
        keysMax > 0 && keyCount > keysMax ? Array(trackedKeys.clientsByKey.keys.prefix(keyCount - keysMax)) : []
    }

    /// Finishes a read, and returns those of its keys that changed while it was in flight, since its reply may hold their old values. For a
    /// client in broadcast mode, it also stops tracking the keys, which were tracked only to detect such changes.
    mutating func endReadAndListChangedKeys(_ client: UInt64, _ keys: [[UInt8]]) -> [[UInt8]] {
        let changed = keys.filter { trackedKeys.clientsByKey[$0]?.contains(client) != true }
        guard broadcastPrefixesByClient[client] != nil else { return changed }
        for key in keys { trackedKeys.remove(client, from: key) }
        return changed
    }

    /// Stops tracking these changed keys, and returns the invalidations to send. A client gets none for keys that its ACL rules forbid.
    /// `writer` is the `NOLOOP` client that made the change: it gets none either, and keeps tracking the keys, since it may have cached
    /// what it wrote.
    mutating func takeInvalidations(_ keys: [[UInt8]], changedBy writer: UInt64? = nil) -> [(client: UInt64, keys: [[UInt8]])] {
        var read: [UInt64: [[UInt8]]] = [:]
        for key in keys {
            for client in trackedKeys.removeAllClients(of: key) where broadcastPrefixesByClient[client] == nil {
                if client == writer { trackedKeys.add(client, to: key) } else { read[client, default: []].append(key) }
            }
        }
        var invalidations = read.map { (client: $0.key, keys: $0.value) }
        // Clients in broadcast mode get one invalidation message for each matching prefix, as in Redis.
        for (client, prefixes) in broadcastPrefixesByClient where client != writer {
            invalidations += prefixes.keysGroupedByPrefix(of: keys).map { (client, $0) }
        }
        guard !keyRestrictedUsersByClient.isEmpty else { return invalidations }
        return invalidations.compactMap { client, keys -> (client: UInt64, keys: [[UInt8]])? in
            guard let user = keyRestrictedUsersByClient[client] else { return (client, keys) }
            let allowed = keys.filter { user.mayReadOrWriteKey(Database.name(of: $0)) }
            return allowed.isEmpty ? nil : (client, allowed)
        }
    }

    mutating func stopTrackingAllKeys() {
        trackedKeys = TrackedKeyIndex()
        noLoopWrites = PendingNoLoopWrites()
        recentKeyChanges.clear()
    }
}
