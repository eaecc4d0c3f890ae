import DecreeCommands
import DecreeRows
import DecreeShardState
import Synchronization

/// A command of a client that tracks keys, while its reply is owed. It decides which invalidations follow the reply.
final class TrackedCommand {
    /// The keys that the script has read, as its reply lists them. Below feature level 3 the reply does not, so these remain the keys that
    /// the script declares.
    var scriptKeys: [Key] = []

    private var readKeys: [Key] = []
    private var scriptMark: UInt64?
    private var writtenKeys: Set<Key> = []
    private var isFlush: Bool = false
    /// The invalidations that are held back until the reply. A nil element invalidates all keys.
    private var heldInvalidations: [[Key]?] = []

    /// Starts tracking the keys that the command reads. This has to happen before the command is sent, so that no change is missed.
    init(reading keys: [Key] = [], writing mutation: Mutation? = nil, _ client: ClientState, _ gateway: Gateway) {
        if gateway.trackReadIfCached(keys, client) { readKeys = keys }
        if let mutation {
            writtenKeys = Set(mutation.keys.all)
            isFlush = mutation.isFlush
        }
    }

    init(running procedure: Procedure, _ client: ClientState, _ gateway: Gateway) {
        scriptKeys = procedure.keys
        writtenKeys = Set(procedure.keys)
        scriptMark = gateway.markChangesBeforeScript(client)
    }

    /// Holds an invalidation back until the reply, if the command may have caused it, and returns whether it did. Other invalidations are
    /// not delayed, since their keys must not stay in the cache for that long.
    func deferInvalidation(of keys: [Key]?) -> Bool {
        guard heldInvalidations.count <= writtenKeys.count, keys?.allSatisfy(writtenKeys.contains) ?? isFlush else { return false }
        heldInvalidations.append(keys)
        return true
    }

    /// Returns the invalidations to send after the reply: those that were held back, and one for the read keys that have changed meanwhile.
    /// The reply may carry their old values, so they are invalidated after it, even if that happened before it too.
    func invalidationsAfterReply(_ client: ClientState, _ gateway: Gateway) -> [[Key]?] {
        guard client.tracking != nil else { return [] }
        var changed: [Key] = readKeys.isEmpty ? [] : gateway.shared.clients.withLock { $0.tracking.finishRead(client.id, readKeys) }
        if let scriptMark { changed += gateway.trackScriptRead(scriptKeys, since: scriptMark, client) }
        let heldKeys = Set<Key>(heldInvalidations.flatMap { $0 ?? [] })
        changed.removeAll(where: heldKeys.contains)
        return heldInvalidations + (changed.isEmpty ? [] : [changed])
    }
}
