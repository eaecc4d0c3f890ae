import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import NIOCore

/// The fast path for short reads: answers them synchronously from the local SQLite file of a shard that this node leads, even if another
/// event loop runs that shard (docs/internals/reads.md). The reply bypasses the `ActionDispatcher`. Under a lease it goes straight to the
/// output buffer, and otherwise to `HeldReplies`.
///
/// A method that returns false has done nothing, and the read is then dispatched like any other command.
final class InlineReadPath {
    /// The longest key for the `GET` fast path, which copies it into `keyBuffer`. The limit keeps that per-connection buffer small.
    private static let keyBytesMax: Int = 256

    private let gateway: Gateway
    private let replies: ReplyWriter
    private var lastPermitCheck: CachedPermitCheck?
    /// Holds the key of the current `GET`. It is reused, so that a `GET` allocates nothing.
    private var keyBuffer: [UInt8] = []
    /// Returns whether the node's memory limit allows a reply of this size. It is not called while the client's buffered replies are too
    /// small to count against that limit.
    private let hasMemoryForReply: (_ byteCount: Int) -> Bool
    /// The approximate size of the last reply.
    private(set) var lastReplyByteCount: Int = 0

    init(_ gateway: Gateway, replies: ReplyWriter, hasMemoryForReply: @escaping (_ byteCount: Int) -> Bool) {
        self.hasMemoryForReply = hasMemoryForReply
        self.gateway = gateway
        self.replies = replies
    }

    /// Whether the last reply has gone to `HeldReplies`.
    var isLastReplyHeld: Bool { !replies.heldReplies.isEmpty }

    /// The index of the shard that answered the last inline read.
    var shardOfLastRead: Int? { lastPermitCheck?.shardOrdinal }

    /// Makes the next read check the replica's `ReadPermit` again. A check is valid only for the reads that arrived before it, so this is called
    /// before each batch of requests, and before each command that does not take the inline fast path.
    func discardPermitCheck() { lastPermitCheck = nil }

    /// Answers `GET` by writing the value straight from storage to the output buffer, without an intermediate copy.
    func tryAnswerGet(key argument: UnsafeRawBufferPointer, _ client: ClientState) -> Bool {
        guard argument.count <= min(Self.keyBytesMax, gateway.parser.keyBytesMax), canAnswerInline(for: client),
            fitsInOutput(InlineReadRequirements.borrowedValueBytesMax)
        else { return false }
        if keyBuffer.count != argument.count {
            keyBuffer = [UInt8](argument)
        } else {
            keyBuffer.withUnsafeMutableBytes { $0.copyMemory(from: argument) }
        }
        let key = client.database.stored(keyBuffer)
        gateway.service.updateCachedPermitCheck(of: key, &lastPermitCheck)
        guard let table = lastPermitCheck?.localTable else { return false }
        let version = client.protocolVersion
        return table.withStringValue(of: key) { value in
            gateway.counters.countKeyspaceLookup(isHit: value != nil)
            lastReplyByteCount = value?.count ?? 0
            guard prepareToHold(for: table, client) else { return replies.append(string: value, version) }
            replies.heldReplies.append(string: value, of: key, version)
        }
    }

    func tryAnswer(_ parsed: ParsedCommand, _ client: ClientState) -> Bool {
        switch parsed {
        case .get(let key): return canAnswerInline(for: client) && tryAnswer(.get(key: key), of: key, .value, client)
        case .read(let read, let form):
            guard canAnswerInline(for: client), !read.hasProcedureFallback, let key = firstKey(ifAllInOneShard: read.routedKeys) else {
                return false
            }
            return tryAnswer(.read(read), of: key, form, client)
        case .write, .blocking, .keyspace, .reply: return false
        }
    }

    private func tryAnswer(_ query: Query, of key: Key, _ form: ReplyForm, _ client: ClientState) -> Bool {
        gateway.service.updateCachedPermitCheck(of: key, &lastPermitCheck)
        guard let table = lastPermitCheck?.localTable, let outcome = table.answer(query) else { return false }
        lastReplyByteCount = ServiceReply.outcome(outcome).byteCount
        guard fitsInOutput(lastReplyByteCount) else { return false }
        gateway.counters.countHitOrMiss(of: outcome)
        let reply = form.reply(to: outcome)
        if case .error(let text) = reply {
            gateway.latencyRecorder.countErrorReply(text.utf8, command: client.lastCommand?.statisticsIndex)
        }
        if prepareToHold(for: table, client) {
            replies.heldReplies.append(reply, to: query, in: form, client.protocolVersion)
        } else {
            replies.append(reply, client.protocolVersion)
        }
        return true
    }

    /// Returns whether the reply from this table has to be held, because it or an earlier one waits for a round.
    private func prepareToHold(for table: PermittedTable, _ client: ClientState) -> Bool {
        guard table.confirmation != nil || !replies.heldReplies.isEmpty else { return false }
        replies.heldReplies.beginRunIfNew(
            awaiting: table.confirmation, shard: shardOfLastRead ?? 0, client.protocolVersion, at: client.lastRequestAt)
        return true
    }

    /// Whether the client's next read may take the inline fast path. No earlier command may be unanswered, since the read would overtake
    /// it. The other conditions rule out features that only the normal path implements, such as `CLIENT TRACKING`.
    private func canAnswerInline(for client: ClientState) -> Bool {
        replies.pendingReplies.isEmpty && client.replyMode == .on && client.tracking == nil && !client.readsFromLocalReplica
            && !gateway.mayPauseOrRefuseCommands
    }

    private func fitsInOutput(_ byteCount: Int) -> Bool {
        replies.unsentBytes + byteCount <= NodeWideMemoryLimit.exemptBytesPerClient || hasMemoryForReply(byteCount)
    }

    private func firstKey(ifAllInOneShard keys: CommandKeys) -> Key? {
        switch keys {
        case .one(let key): key
        case .several(let keys): gateway.service.shardPlacement(of: keys) == .oneShard ? keys.first : nil
        case .none: nil
        }
    }
}
