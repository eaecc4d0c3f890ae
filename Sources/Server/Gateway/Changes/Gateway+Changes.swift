import DecreeCommands
import DecreeReplica
package import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore
import Synchronization

/// Keyspace notifications and invalidations. Every node learns of every change, and notifies its own clients.
extension Gateway {
    /// Nil where a shard's table has been replaced, or is stale: any key may have changed. One gateway gets the call, for the clients of all loops.
    package func changed(_ changes: KeyChanges?) {
        guard let changes else { return missedChanges() }
        if !options.keyspaceEvents.isOff {
            for change in changes.changes {
                for publication in options.keyspaceEvents.publications(change) { _ = deliver(publication) }
            }
        }
        withClients { clients in
            guard !clients.tracking.modes.isEmpty else { return }
            if changes.isFlushed { clients.invalidateAll() }
            let writer: UInt64? = clients.tracking.ownWrites.takeWriter(of: changes) ?? Self.scriptClient(of: changes, clients.tracking)
            let keys: [Key] = changes.changes.map(\.key)
            clients.tracking.recent.add(keys, by: writer)
            clients.invalidate(keys, by: writer)
        }
    }

    /// Empties all caches. Each shard of a node that is cut off asks for that, so those that follow closely share one more invalidation.
    private func missedChanges() {
        guard shared.clients.withLock({ !$0.tracking.modes.isEmpty }) else { return }
        missedChangesCount = missedChangesCount.map { $0 + 1 } ?? 0
        guard missedChangesCount == 0 else { return }
        withClients { $0.invalidateAll() }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [weak self] in
            if let count = self?.missedChangesCount.take(), count > 0 { self?.missedChanges() }
        }
    }

    /// The client with `NOLOOP` whose script has made the changes.
    private static func scriptClient(of changes: KeyChanges, _ tracking: Tracking) -> UInt64? {
        guard !tracking.writers.isEmpty, case .transaction(let effects)? = changes.cause.command as? Mutation, let reply = effects.reply,
            let reads = try? ProcedureReply(bytes: reply).reads
        else { return nil }
        return tracking.writers[reads.tracker]
    }

    /// For a client with `NOLOOP`. Returns the key of a write of which it will not be told.
    func willWrite(_ mutation: Mutation, _ client: ClientState) -> Key? {
        guard case .write = mutation, case let keys = mutation.keys.all, keys.count == 1 else { return nil }
        shared.clients.withLock { $0.tracking.ownWrites.add(mutation, of: keys[0], by: client.id) }
        return keys[0]
    }

    /// If the write has failed, an equal one of another client may have been taken for it.
    func hasWritten(_ key: Key, _ reply: ServiceReply, _ client: ClientState) {
        guard case .failed = reply else { return }
        withClients { clients in
            clients.tracking.ownWrites.forget(key)
            clients.invalidate([key], for: client.id)
        }
    }

    /// A script that has failed may have written, or may still do so. That must not count as a write of which the client knows.
    func scriptHasFailed(_ client: ClientState) {
        guard var mode = client.tracking, mode.ignoresOwnWrites else { return }
        mode.tracker = parser.random()
        track(client, mode)
        withClients { $0.invalidate(nil, for: client.id) }
    }

    func track(_ client: ClientState, _ mode: Tracking.Mode?) {
        // A transaction with `CLIENT TRACKING ON` may be answered after its connection has closed.
        guard mode == nil || handlers[client.id] != nil else { return }
        withClients { $0.tracking.set(mode, for: client.id, of: client.user) }
        client.tracking = mode
        sharedStateChanged()
    }

    /// The client's ACL rules have changed. It gets no more invalidations for keys that it may not use, so its cache must not keep any.
    func trackedUserChanged(_ client: ClientState) {
        guard let mode = client.tracking else { return }
        withClients { clients in
            clients.tracking.set(mode, for: client.id, of: client.user)
            if client.user?.mayUseAllKeys != true { clients.invalidate(nil, for: client.id) }
        }
    }

    /// Whether the client caches what this command reads. Nil stands for keys that are not known yet.
    private func caches(_ keys: [Key]?, _ client: ClientState) -> Bool {
        guard var mode = client.tracking else { return false }
        let isWanted: Bool =
            switch mode.kind {
            case .reads: true
            case .optIn: mode.isNextCached == true
            case .optOut: mode.isNextCached != false
            // Only until the reply, which may come after the invalidation.
            case .broadcast(let prefixes): keys?.contains { key in prefixes.contains { key.starts(with: $0) } } ?? true
            }
        mode.isNextCached = nil
        client.tracking = mode
        return isWanted
    }

    /// Call it before a script is sent. Returns the mark for ``hasRead(_:since:_:)``; nil if the client does not cache what it reads.
    func willRunScript(_ client: ClientState) -> UInt64? {
        caches(nil, client) ? shared.clients.withLock { $0.tracking.recent.mark() } : nil
    }

    /// Tracks what a script has read. Returns the keys that have changed already.
    func hasRead(_ keys: [Key], since mark: UInt64, _ client: ClientState) -> [Key] {
        withClients { clients in
            let changed: [Key] = clients.tracking.hasRead(client.id, keys, since: mark)
            clients.evictTrackedKeys(over: options.trackedKeysMax)
            return changed
        }
    }

    /// Remembers that the client reads these keys, if it wants invalidations for them. Call it before the read is sent.
    func reads(_ keys: [[UInt8]], _ client: ClientState) -> Bool {
        guard caches(keys, client) else { return false }
        withClients { clients in
            clients.tracking.reads(client.id, keys)
            clients.evictTrackedKeys(over: options.trackedKeysMax)
        }
        return true
    }
}
