import DecreeCommands
import DecreeReplica
package import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore
import Synchronization

/// Sends keyspace notifications and `CLIENT TRACKING` invalidations. Every node learns of every changed key, and notifies its own clients.
extension Gateway {
    /// Sends keyspace notifications and invalidations for changed keys. `changes` is nil if any key may have changed, because this node's
    /// copy of a shard has been replaced or is stale. Only one event loop's gateway gets this call, and it notifies the clients of all
    /// loops.
    package func keysChanged(_ changes: KeyChanges?) {
        guard let changes else { return invalidateAllClientCaches() }
        if !options.keyspaceEvents.publishesNoEvents {
            for change in changes.changes {
                for publication in options.keyspaceEvents.publications(change) { _ = deliverLocallyAndCountReceivers(publication) }
            }
        }
        withClientDirectory { clients in
            guard !clients.tracking.modesByClient.isEmpty else { return }
            if changes.isFlushed { clients.invalidateAllClientCaches() }
            let writer: UInt64? =
                clients.tracking.noLoopWrites.takeWriterID(of: changes) ?? Self.noLoopClientID(whoseScriptMade: changes, clients.tracking)
            let keys = changes.changes.map(\.key)
            clients.tracking.recentKeyChanges.add(keys, by: writer)
            clients.invalidate(keys, changedBy: writer)
        }
    }

    /// Invalidates the whole cache of every `CLIENT TRACKING` client, because this node may have missed key changes. When the node loses
    /// contact with its peers, every shard triggers this. So further calls within 50 ms are combined into one later invalidation.
    private func invalidateAllClientCaches() {
        guard shared.clients.withLock({ !$0.tracking.modesByClient.isEmpty }) else { return }
        coalescedCacheFlushCount = coalescedCacheFlushCount.map { $0 + 1 } ?? 0
        guard coalescedCacheFlushCount == 0 else { return }
        withClientDirectory { $0.invalidateAllClientCaches() }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [weak self] in
            if let count = self?.coalescedCacheFlushCount.take(), count > 0 { self?.invalidateAllClientCaches() }
        }
    }

    /// If a script made these changes, and its client has `CLIENT TRACKING … NOLOOP` on, returns that client's id.
    private static func noLoopClientID(whoseScriptMade changes: KeyChanges, _ tracking: ClientTracking) -> UInt64? {
        guard !tracking.noLoopClientsByScriptToken.isEmpty, case .transaction(let effects)? = changes.cause.command as? Mutation,
            let reply = effects.reply,
            let reads = try? ProcedureReply(bytes: reply).reads
        else { return nil }
        return tracking.noLoopClientsByScriptToken[reads.tracker]
    }

    /// Records a write that a `CLIENT TRACKING … NOLOOP` client is about to send, so that the client gets no invalidation for it. Only
    /// plain writes of one key are recorded. Returns that key, or nil if nothing was recorded.
    func recordNoLoopWrite(_ mutation: Mutation, _ client: ClientState) -> Key? {
        guard case .write = mutation, case let keys = mutation.keys.all, keys.count == 1 else { return nil }
        shared.clients.withLock { $0.tracking.noLoopWrites.add(mutation, of: keys[0], by: client.id) }
        return keys[0]
    }

    /// Handles the reply to a write of a `CLIENT TRACKING … NOLOOP` client. If the write has failed, invalidates the key for that client.
    /// Another client may have made an identical write, whose invalidation was withheld because it looked like this client's own.
    func noLoopWriteEnded(_ key: Key, _ reply: ServiceReply, _ client: ClientState) {
        guard case .failed = reply else { return }
        withClientDirectory { clients in
            clients.tracking.noLoopWrites.removeWrites(key)
            clients.invalidate([key], for: client.id)
        }
    }

    /// Empties the cache of a `CLIENT TRACKING … NOLOOP` client whose script has failed. The script may have written, or may still do so,
    /// without the client's knowledge. The client also gets a new `noLoopScriptToken`, so that such late writes do not count as its own.
    func flushClientCacheAfterFailedScript(_ client: ClientState) {
        guard var mode = client.tracking, mode.ignoresOwnWrites else { return }
        mode.noLoopScriptToken = parser.random()
        setTracking(client, mode)
        withClientDirectory { $0.invalidate(nil, for: client.id) }
    }

    func setTracking(_ client: ClientState, _ mode: ClientTracking.Mode?) {
        // Do not start tracking for a closed connection. This can happen because a `CLIENT TRACKING ON` within `MULTI` runs after the
        // commit, and the client may have disconnected by then.
        guard mode == nil || handlersByClientID[client.id] != nil else { return }
        withClientDirectory { $0.tracking.set(mode, for: client.id, of: client.user) }
        client.tracking = mode
        sharedStateChanged()
    }

    /// Updates a `CLIENT TRACKING` client after its ACL rules have changed. If the new rules forbid some keys, the client's whole cache is
    /// invalidated, because it will get no more invalidations for the forbidden keys.
    func updateTrackingAfterACLChange(_ client: ClientState) {
        guard let mode = client.tracking else { return }
        withClientDirectory { clients in
            clients.tracking.set(mode, for: client.id, of: client.user)
            if client.user?.mayAccessAllKeys != true { clients.invalidate(nil, for: client.id) }
        }
    }

    /// Returns whether the client caches what the current command reads, and resets its `CLIENT CACHING YES|NO`, which applies to one
    /// command only. `keys` is nil if the keys are not known yet, as for a script.
    private func takeShouldTrackKeys(_ keys: [Key]?, _ client: ClientState) -> Bool {
        guard var mode = client.tracking else { return false }
        let isWanted: Bool =
            switch mode.kind {
            case .everyKeyRead: true
            case .optIn: mode.cachesNextCommandKeys == true
            case .optOut: mode.cachesNextCommandKeys != false
            // Broadcast mode also tracks the keys of a read, but only until the read's reply. If an invalidation of those keys reaches the
            // client before the reply, it is then repeated after the reply.
            case .broadcast(let prefixes): keys?.contains(where: prefixes.matches) ?? true
            }
        mode.cachesNextCommandKeys = nil
        client.tracking = mode
        return isWanted
    }

    /// Called before a script is sent. Returns the node's current count of key changes, from which `trackScriptKeysAndListChanged` later
    /// tells which keys changed while the script ran. Returns nil if the client will not cache what the script reads.
    func beginScriptTracking(_ client: ClientState) -> UInt64? {
        takeShouldTrackKeys(nil, client) ? shared.clients.withLock { $0.tracking.recentKeyChanges.startRecordingAndGetCounter() } : nil
    }

    /// Starts `CLIENT TRACKING` for the keys that a script has read. Returns those that may have changed since the script was sent, which
    /// the caller has to invalidate. `mark` is the result of `beginScriptTracking`.
    func trackScriptKeysAndListChanged(_ keys: [Key], since mark: UInt64, _ client: ClientState) -> [Key] {
        withClientDirectory { clients in
            let changed = clients.tracking.trackScriptKeysAndListChanged(client.id, keys, since: mark)
            clients.evictTrackedKeys(beyondLimit: options.trackedKeysMax)
            return changed
        }
    }

    /// Tracks the keys of a read if the client caches them, and returns whether it does. This happens before the read is sent, so that no
    /// change is missed.
    func trackKeysIfClientCaches(_ keys: [[UInt8]], _ client: ClientState) -> Bool {
        guard takeShouldTrackKeys(keys, client) else { return false }
        withClientDirectory { clients in
            clients.tracking.trackKeysToRead(client.id, keys)
            clients.evictTrackedKeys(beyondLimit: options.trackedKeysMax)
        }
        return true
    }
}
