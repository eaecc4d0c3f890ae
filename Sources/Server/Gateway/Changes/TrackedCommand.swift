import DecreeCommands
import DecreeRows
import DecreeShardState
import Synchronization

/// A command of a client that tracks keys, while its reply is owed. It decides which invalidations follow the reply.
final class TrackedCommand {
    /// What a script has read. Below feature level 3 no reply says so, and it stays the keys that the script declares.
    var scriptKeys: [Key] = []

    private var readKeys: [Key] = []
    private var scriptMark: UInt64?
    private var writtenKeys: Set<Key> = []
    private var flushes: Bool = false
    /// Nil means all keys.
    private var held: [[Key]?] = []

    /// Make it before the command is sent, so that no change is missed.
    init(reading keys: [Key] = [], writing mutation: Mutation? = nil, _ client: ClientState, _ gateway: Gateway) {
        if gateway.reads(keys, client) { readKeys = keys }
        if let mutation {
            writtenKeys = Set(mutation.keys.all)
            flushes = mutation.isFlush
        }
    }

    init(running procedure: Procedure, _ client: ClientState, _ gateway: Gateway) {
        scriptKeys = procedure.keys
        writtenKeys = Set(procedure.keys)
        scriptMark = gateway.willRunScript(client)
    }

    /// Keeps an invalidation until the reply, if the command may have caused it. Other keys must not stay in the cache for that long.
    func holds(_ keys: [Key]?) -> Bool {
        guard held.count <= writtenKeys.count, keys?.allSatisfy(writtenKeys.contains) ?? flushes else { return false }
        held.append(keys)
        return true
    }

    /// A key may have changed after the leader has read it, and before its reply came. So it is invalidated after the reply, perhaps again.
    func invalidations(_ client: ClientState, _ gateway: Gateway) -> [[Key]?] {
        guard client.tracking != nil else { return [] }
        var changed: [Key] = readKeys.isEmpty ? [] : gateway.shared.clients.withLock { $0.tracking.hasRead(client.id, readKeys) }
        if let scriptMark { changed += gateway.hasRead(scriptKeys, since: scriptMark, client) }
        let told = Set<Key>(held.flatMap { $0 ?? [] })
        changed.removeAll(where: told.contains)
        return held + (changed.isEmpty ? [] : [changed])
    }
}
