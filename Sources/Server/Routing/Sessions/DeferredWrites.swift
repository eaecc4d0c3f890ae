import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// A client's writes that have their place in the log, and whose outcomes come later. They have left their session's window, so that the
/// writes behind them go on.
struct DeferredWrites {
    typealias Completion = (ServiceReply) -> Void

    private struct Write {
        let pending: PendingWrite
        let since: Instant
        /// The write counts as lost unless the leader confirms it before this.
        var confirmedUntil: Instant
        /// When its shard is next asked to cancel it.
        var overdueAt: Instant
    }

    private var writes: [CommandID: Write] = [:]
    private var lastOfConnection: [ConnectionID: CommandID] = [:]
    private let timeout: TimeSpan
    /// The leader knows nothing of long reads, which a table answers one after the other. So an answer confirms the writes behind it.
    private var lastAnswer: (id: CommandID, at: Instant)?
    /// When the leader is next asked for them.
    private(set) var deadline: Instant = .distantFuture

    init(timeout: TimeSpan) { self.timeout = timeout }

    var count: Int { writes.count }
    subscript(id: CommandID) -> PendingWrite? { writes[id]?.pending }

    /// The sequence of the connection's last write here, or 0. An earlier one that still waits for a transaction would hold that one too.
    func lastSequence(of connection: ConnectionID, in session: SessionID) -> UInt64 {
        guard !writes.isEmpty, let last = lastOfConnection[connection], last.session == session else { return 0 }
        return last.sequence
    }

    private var interval: TimeSpan { min(timeout / 4, .milliseconds(1000)) }

    func waits(at now: Instant) -> [Wait] {
        writes.values.map { write in
            let connection: ConnectionID? = write.pending.connection.isClient ? write.pending.connection : nil
            return Wait(.log, for: .locks, age: now - write.since, key: write.pending.mutation.keys.all.first, connection: connection)
        }
    }

    mutating func add(_ write: PendingWrite, as id: CommandID, at now: Instant) {
        writes[id] = Write(pending: write, since: now, confirmedUntil: now + timeout, overdueAt: now + timeout)
        if id.sequence > lastSequence(of: write.connection, in: id.session) { lastOfConnection[write.connection] = id }
        deadline = min(deadline, now + interval)
    }

    private mutating func remove(_ id: CommandID) -> PendingWrite? {
        guard let write = writes.removeValue(forKey: id)?.pending else { return nil }
        if lastOfConnection[write.connection] == id { lastOfConnection[write.connection] = nil }
        return write
    }

    /// Returns the completion that has to get the outcome, if it is the write's final one.
    mutating func received(_ outcome: Outcome, of id: CommandID, at now: Instant) -> Completion? {
        switch outcome {
        case .failed(.deferred): writes[id]?.confirmedUntil = now + timeout
        // These are about a copy of the command.
        case .failed(.noSession), .failed(.alreadyAnswered), .failed(.outOfOrder), .failed(.sessionFull), .failed(.locked): break
        default:
            guard let write = remove(id) else { break }
            lastAnswer = (min(id, lastAnswer?.id ?? id), now)
            return write.completion
        }
        return nil
    }

    /// Returns the writes to ask for, those to cancel, and the completions of those that are lost.
    mutating func review(at now: Instant) -> (open: [CommandID], overdue: [CommandID], lost: [Completion]) {
        let ids: [CommandID] = writes.keys.sorted()
        if let (answered, time) = lastAnswer.take() {
            for (id, write) in writes where id.session == answered.session && id > answered {
                writes[id]?.confirmedUntil = max(write.confirmedUntil, time + timeout)
            }
        }
        let lost: [Completion] = ids.filter { writes[$0]?.confirmedUntil ?? now <= now }.compactMap { remove($0)?.completion }
        let overdue: [CommandID] = ids.filter { writes[$0]?.overdueAt ?? .distantFuture <= now }
        for id in overdue { writes[id]?.overdueAt = now + timeout }
        deadline = writes.isEmpty ? .distantFuture : now + interval
        return (ids.filter { writes[$0] != nil }, overdue, lost)
    }
}

extension Query {
    /// How it is read in the log's order, behind the deferred commands that lock it. Nil if it has to be tried again instead: a read of unnamed
    /// keys would hold up all writes, and `WATCH` needs the leader.
    var inLog: Transaction? {
        switch self {
        case .get: Transaction(conditions: [], commands: [.query(self)])
        case .read(let read) where !read.hasKeyPatterns: Transaction(conditions: [], commands: [.query(self)])
        case .transaction(let transaction):
            transaction.commands.allSatisfy { if case .query(let part) = $0 { part.inLog != nil } else { false } } ? transaction : nil
        default: nil
        }
    }

    /// The reply to this query, from that to `inLog`.
    func reply(ofLogged reply: ServiceReply) -> ServiceReply {
        if case .transaction = self { return reply.ofLoggedRead }
        return if case .outcome(.transaction(let outcomes?)) = reply, let first = outcomes.first { .outcome(first) } else {
            reply.ofLoggedRead
        }
    }
}
