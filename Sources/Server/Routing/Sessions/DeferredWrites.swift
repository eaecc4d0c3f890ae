import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The writes of a `ShardClient` that are in the log, but that the shard executes later, for example because their keys are locked. They no
/// longer count against the limit on writes in flight, so that later writes can go on.
struct DeferredWrites {
    typealias Completion = (ServiceReply) -> Void

    private struct Write {
        let pendingWrite: PendingWrite
        let deferredAt: Instant
        /// When the write fails as indeterminate, unless the leader has confirmed by then that it is still waiting.
        var presumedLostAt: Instant
        /// When the shard is next asked to cancel the write, because it has waited too long.
        var nextCancelRequestAt: Instant
    }

    private var writes: [CommandID: Write] = [:]
    private var lastWriteByConnection: [ConnectionID: CommandID] = [:]
    private let timeout: TimeSpan
    /// The lowest command id that was answered since the last `expireAndListWrites`, and the time of the latest answer. That progress extends
    /// the timeouts of the session's later commands. They may be long reads in the log, which a replica answers one by one, and for which
    /// the leader can't confirm that they are still waiting.
    private var lowestAnsweredSinceLastPoll: (id: CommandID, at: Instant)?
    /// When the leader is next asked for the outcomes of these writes.
    private(set) var nextOutcomePollAt: Instant = .distantFuture

    init(timeout: TimeSpan) { self.timeout = timeout }

    var count: Int { writes.count }
    subscript(id: CommandID) -> PendingWrite? { writes[id]?.pendingWrite }

    /// Returns the sequence number of the connection's last deferred write, or 0 if there is none. The connection's next write needs to
    /// wait only for this write, because this write itself waits for the earlier ones that are blocked by a transaction.
    func lastSequence(of connection: ConnectionID, in session: SessionID) -> UInt64 {
        guard !writes.isEmpty, let last = lastWriteByConnection[connection], last.session == session else { return 0 }
        return last.sequence
    }

    /// Whether the connection has a deferred write in a session other than `session`. A new write can't name that write as its predecessor,
    /// and so might overtake it.
    func hasWrite(of connection: ConnectionID, outside session: SessionID?) -> Bool {
        !writes.isEmpty && connection.isRealClientConnection && lastWriteByConnection[connection].map { $0.session != session } == true
    }

    private var outcomePollInterval: TimeSpan { min(timeout / 4, .milliseconds(1000)) }

    func waitingCommands(at now: Instant) -> [WaitingCommand] {
        writes.values.map { write in
            let connection = write.pendingWrite.connection.isRealClientConnection ? write.pendingWrite.connection : nil
            return WaitingCommand(
                .log, for: .lockedKeys, timeWaited: now - write.deferredAt, firstKey: write.pendingWrite.mutation.keys.all.first,
                connection: connection)
        }
    }

    mutating func add(_ write: PendingWrite, as id: CommandID, at now: Instant) {
        writes[id] = Write(pendingWrite: write, deferredAt: now, presumedLostAt: now + timeout, nextCancelRequestAt: now + timeout)
        if id.sequence > lastSequence(of: write.connection, in: id.session) { lastWriteByConnection[write.connection] = id }
        nextOutcomePollAt = min(nextOutcomePollAt, now + outcomePollInterval)
    }

    private mutating func remove(_ id: CommandID) -> PendingWrite? {
        guard let write = writes.removeValue(forKey: id)?.pendingWrite else { return nil }
        if lastWriteByConnection[write.connection] == id { lastWriteByConnection[write.connection] = nil }
        return write
    }

    mutating func removeAll() -> [Completion] { writes.keys.sorted().compactMap { remove($0)?.completion } }

    /// Records an outcome of a deferred write. If the outcome is final, removes the write and returns its completion for the caller to
    /// call.
    mutating func recordOutcome(_ outcome: Outcome, of id: CommandID, at now: Instant) -> Completion? {
        switch outcome {
        case .failed(.deferred): writes[id]?.presumedLostAt = now + timeout
        // These failures answer a resent copy of the command, so ignore them. The deferred original is still waiting in the log.
        case .failed(.noSession), .failed(.alreadyAnswered), .failed(.outOfOrder), .failed(.sessionFull), .failed(.locked),
            .failed(.takesLong):
            break
        default:
            guard let write = remove(id) else { break }
            lowestAnsweredSinceLastPoll = (min(id, lowestAnsweredSinceLastPoll?.id ?? id), now)
            return write.completion
        }
        return nil
    }

    /// Removes the writes that have timed out: for a whole `timeout`, the leader has not confirmed that they are still waiting. `lost` has
    /// their completions. `open` has the ids of the remaining writes, and `overdue` those of them that should be cancelled for waiting too
    /// long.
    mutating func expireAndListWrites(at now: Instant) -> (open: [CommandID], overdue: [CommandID], lost: [Completion]) {
        let ids = writes.keys.sorted()
        if let (answered, time) = lowestAnsweredSinceLastPoll.take() {
            for (id, write) in writes where id.session == answered.session && id > answered {
                writes[id]?.presumedLostAt = max(write.presumedLostAt, time + timeout)
            }
        }
        let lost = ids.filter { writes[$0]?.presumedLostAt ?? now <= now }.compactMap { remove($0)?.completion }
        let overdue = ids.filter { writes[$0]?.nextCancelRequestAt ?? .distantFuture <= now }
        for id in overdue { writes[id]?.nextCancelRequestAt = now + timeout }
        nextOutcomePollAt = writes.isEmpty ? .distantFuture : now + outcomePollInterval
        return (ids.filter { writes[$0] != nil }, overdue, lost)
    }
}

extension Query {
    /// This query as a read-only transaction, which can be put into the log to wait there until its keys are unlocked. Nil if the query
    /// can't wait in the log, and has to be retried instead. That applies to `WATCH`, which must reach the leader, and to a read that does
    /// not name its keys, which would block all writes.
    var asReadOnlyTransaction: Transaction? {
        switch self {
        case .get: Transaction(conditions: [], commands: [.query(self)])
        case .read(let read) where !read.hasKeyPatterns: Transaction(conditions: [], commands: [.query(self)])
        case .transaction(let transaction):
            transaction.commands.allSatisfy { if case .query(let part) = $0 { part.asReadOnlyTransaction != nil } else { false } }
                ? transaction : nil
        default: nil
        }
    }

    /// Extracts this query's reply from the reply to its `asReadOnlyTransaction`.
    func reply(fromTransactionReply reply: ServiceReply) -> ServiceReply {
        if case .transaction = self { return reply.withIndeterminateAsUnavailable }
        return if case .outcome(.transaction(let outcomes?)) = reply, let first = outcomes.first { .outcome(first) } else {
            reply.withIndeterminateAsUnavailable
        }
    }
}
