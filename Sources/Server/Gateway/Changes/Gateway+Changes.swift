import DecreeCommands
import DecreeReplica
package import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore
import Synchronization

/// Keyspace notifications and invalidations. Every node learns of every change, and notifies its own clients.
extension Gateway {
    /// Sends keyspace notifications and invalidations for changed keys. `changes` is nil if a shard's table has been replaced or is stale,
    /// so that any key may have changed. Only one gateway gets this call, and it serves the clients of all loops.
    package func keysChanged(_ changes: KeyChanges?) {
        guard let changes else { return invalidateAllCaches() }
        if !options.keyspaceEvents.isOff {
            for change in changes.changes {
                for publication in options.keyspaceEvents.publications(change) { _ = deliverToLocalSubscribers(publication) }
            }
        }
        withClientDirectory { clients in
            guard !clients.tracking.modes.isEmpty else { return }
            if changes.isFlushed { clients.invalidateAll() }
            let writer: UInt64? = clients.tracking.ownWrites.takeWriter(of: changes) ?? Self.scriptClient(of: changes, clients.tracking)
            let keys: [Key] = changes.changes.map(\.key)
            clients.tracking.recentChanges.add(keys, by: writer)
            clients.invalidate(keys, by: writer)
        }
    }

    /// Invalidates the whole cache of every tracking client, after changes may have been missed. When a node is cut off, each of its shards
    /// asks for this, so further calls within 50 ms are combined into one more invalidation.
    private func invalidateAllCaches() {
        guard shared.clients.withLock({ !$0.tracking.modes.isEmpty }) else { return }
        missedChangesCount = missedChangesCount.map { $0 + 1 } ?? 0
        guard missedChangesCount == 0 else { return }
        withClientDirectory { $0.invalidateAll() }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [weak self] in
            if let count = self?.missedChangesCount.take(), count > 0 { self?.invalidateAllCaches() }
        }
    }

    /// Returns the id of the client with `NOLOOP` whose script has made the changes, if there is one.
    private static func scriptClient(of changes: KeyChanges, _ tracking: Tracking) -> UInt64? {
        guard !tracking.clientsByScriptToken.isEmpty, case .transaction(let effects)? = changes.cause.command as? Mutation,
            let reply = effects.reply,
            let reads = try? ProcedureReply(bytes: reply).reads
        else { return nil }
        return tracking.clientsByScriptToken[reads.tracker]
    }

    /// Records a write that a client with `NOLOOP` is about to send, so that the client gets no invalidation for it. Returns the write's
    /// key, or nil if it is not a plain write of one key, and so is not recorded.
    func recordOwnWrite(_ mutation: Mutation, _ client: ClientState) -> Key? {
        guard case .write = mutation, case let keys = mutation.keys.all, keys.count == 1 else { return nil }
        shared.clients.withLock { $0.tracking.ownWrites.add(mutation, of: keys[0], by: client.id) }
        return keys[0]
    }

    /// Invalidates the key for a client with `NOLOOP` if its recorded write has failed. An equal write of another client may have been
    /// mistaken for it, and its invalidation suppressed.
    func ownWriteEnded(_ key: Key, _ reply: ServiceReply, _ client: ClientState) {
        guard case .failed = reply else { return }
        withClientDirectory { clients in
            clients.tracking.ownWrites.forget(key)
            clients.invalidate([key], for: client.id)
        }
    }

    /// Empties the cache of a client with `NOLOOP` whose script has failed, and gives the client a new token. The script may have written,
    /// or may still do so, and the client does not know of these writes, so they must not count as its own.
    func invalidateAfterFailedScript(_ client: ClientState) {
        guard var mode = client.tracking, mode.ignoresOwnWrites else { return }
        mode.scriptToken = parser.random()
        setTracking(client, mode)
        withClientDirectory { $0.invalidate(nil, for: client.id) }
    }

    func setTracking(_ client: ClientState, _ mode: Tracking.Mode?) {
        // Do not start tracking for a closed connection. That can be asked for, since a transaction with `CLIENT TRACKING ON` may be
        // answered after the close.
        guard mode == nil || handlers[client.id] != nil else { return }
        withClientDirectory { $0.tracking.set(mode, for: client.id, of: client.user) }
        client.tracking = mode
        sharedStateChanged()
    }

    /// Applies a tracking client's changed ACL rules. If they restrict keys, its whole cache is invalidated, since it gets no more
    /// invalidations for keys that it may not use.
    func trackedUserChanged(_ client: ClientState) {
        guard let mode = client.tracking else { return }
        withClientDirectory { clients in
            clients.tracking.set(mode, for: client.id, of: client.user)
            if client.user?.mayUseAllKeys != true { clients.invalidate(nil, for: client.id) }
        }
    }

    /// Returns whether the client caches what this command reads, and uses up its `CLIENT CACHING` choice. `keys` is nil if they are not
    /// known yet, as for a script.
    private func takeCachingChoice(_ keys: [Key]?, _ client: ClientState) -> Bool {
        guard var mode = client.tracking else { return false }
        let isWanted: Bool =
            switch mode.kind {
            case .allReads: true
            case .optIn: mode.cachesNextCommand == true
            case .optOut: mode.cachesNextCommand != false
            // In broadcast mode, a read is tracked only until its reply. That catches an invalidation which overtakes the reply.
            case .broadcast(let prefixes): keys?.contains { key in prefixes.contains { key.starts(with: $0) } } ?? true
            }
        mode.cachesNextCommand = nil
        client.tracking = mode
        return isWanted
    }

    /// Returns the current position in the recent changes, for ``trackScriptRead(_:since:_:)``, or nil if the client does not cache what it
    /// reads. The position is taken before the script is sent, so that no change during its run is missed.
    func markChangesBeforeScript(_ client: ClientState) -> UInt64? {
        takeCachingChoice(nil, client) ? shared.clients.withLock { $0.tracking.recentChanges.takeMark() } : nil
    }

    /// Tracks the keys that a script has read. Returns those that may have changed since `mark`, which the caller has to invalidate.
    func trackScriptRead(_ keys: [Key], since mark: UInt64, _ client: ClientState) -> [Key] {
        withClientDirectory { clients in
            let changed: [Key] = clients.tracking.trackScriptRead(client.id, keys, since: mark)
            clients.evictTrackedKeys(over: options.trackedKeysMax)
            return changed
        }
    }

    /// Tracks the keys of a read if the client caches them, and returns whether it does. This happens before the read is sent, so that no
    /// change is missed.
    func trackReadIfCached(_ keys: [[UInt8]], _ client: ClientState) -> Bool {
        guard takeCachingChoice(keys, client) else { return false }
        withClientDirectory { clients in
            clients.tracking.trackRead(client.id, keys)
            clients.evictTrackedKeys(over: options.trackedKeysMax)
        }
        return true
    }
}
