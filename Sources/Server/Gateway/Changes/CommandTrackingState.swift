import DecreeCommands
import DecreeRows
import DecreeShardState
import Synchronization

/// The state of one unanswered command of a `CLIENT TRACKING` client. It decides which invalidations are sent right after the command's
/// reply.
final class CommandTrackingState {
    /// The keys that the script has read, as listed in the leader's answer.
    var keysReadByScript: [Key] = []

    private var keysBeingRead: [Key] = []
    private var changeCounterAtScriptStart: UInt64?
    private var writtenKeys: Set<Key> = []
    private var flushesDatabase: Bool = false
    /// The invalidations that are held back until the reply. A nil element invalidates all keys.
    private var deferredInvalidations: [[Key]?] = []

    /// Starts tracking the keys that the command reads. This has to happen before the command is sent, so that no change is missed.
    init(reading keys: [Key] = [], writing mutation: Mutation? = nil, _ client: ClientState, _ gateway: Gateway) {
        if gateway.trackKeysIfClientCaches(keys, client) { keysBeingRead = keys }
        if let mutation {
            writtenKeys = Set(mutation.keys.all)
            flushesDatabase = mutation.isFlush
        }
    }

    init(running procedure: Procedure, _ client: ClientState, _ gateway: Gateway) {
        keysReadByScript = procedure.keys
        writtenKeys = Set(procedure.keys)
        changeCounterAtScriptStart = gateway.beginScriptTracking(client)
    }

    /// Postpones an invalidation until after the reply, if this command may have caused it, and returns whether it did. Invalidations of
    /// other keys are not postponed, since the client would keep stale values for as long as the command takes.
    func tryDeferInvalidation(of keys: [Key]?) -> Bool {
        guard deferredInvalidations.count <= writtenKeys.count, keys?.allSatisfy(writtenKeys.contains) ?? flushesDatabase else {
            return false
        }
        deferredInvalidations.append(keys)
        return true
    }

    /// Returns the invalidations to send after the reply: the postponed ones, and one for the keys that changed while the command read
    /// them. The client may cache old values of these keys from the reply, so an invalidation that it got before the reply is not enough.
    func invalidationsAfterReply(_ client: ClientState, _ gateway: Gateway) -> [[Key]?] {
        guard client.tracking != nil else { return [] }
        var changed: [Key] =
            keysBeingRead.isEmpty ? [] : gateway.shared.clients.withLock { $0.tracking.endReadAndListChangedKeys(client.id, keysBeingRead) }
        if let changeCounterAtScriptStart {
            changed += gateway.trackScriptKeysAndListChanged(keysReadByScript, since: changeCounterAtScriptStart, client)
        }
        let heldKeys = Set<Key>(deferredInvalidations.flatMap { $0 ?? [] })
        changed.removeAll(where: heldKeys.contains)
        return deferredInvalidations + (changed.isEmpty ? [] : [changed])
    }
}
