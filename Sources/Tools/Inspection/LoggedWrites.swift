package import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage

/// Extracts the writes from one shard's chosen log entries, without applying them. It skips the commands that the shard refused.
struct LoggedWrites {
    struct Write {
        let origin: CommandOrigin
        /// One write of a client, or the removal of expired keys.
        let mutation: Mutation
        /// The write's index among the commands of a transaction or of a shared entry.
        var position = 0
        /// Whether `WATCH` may have aborted the write's transaction.
        var mayBeAborted = false
        /// For a cross-shard transaction, the slot of its first lock. Writes logged after that may have waited for it.
        var lockedAt: Slot?
    }

    var refusals: RefusedCommandTable
    private let key: Key?
    /// The writes of prepared cross-shard transactions. They are reported at the commit.
    private var prepared: [TransactionID: [Write]] = [:]
    private var locks: [TransactionID: Slot] = [:]

    /// With `key`, omits the commands that do not name that key in any database.
    init(key: Key?, _ refusals: RefusedCommandTable) {
        self.key = key
        self.refusals = refusals
    }

    /// The writes that take effect at `entry`. Pass the entries in log order.
    mutating func writes(of entry: SlottedEntry) -> [Write] {
        guard refusals[entry.slot] != .all, case .command(let bytes) = entry.entry.content, !SessionCommand.isTransfer(bytes),
            let command = try? SessionCommand(bytes: bytes)
        else { return [] }
        let origin = CommandOrigin(slot: entry.slot, stamp: entry.entry.stamp, of: command)
        switch command.mutation {
        case .write(let write) where write.operation.mayChange(key): return [Write(origin: origin, mutation: command.mutation)]
        case .removeExpired(let keys, _) where keys.contains { key == nil || Database.name(of: $0) == key }:
            return [Write(origin: origin, mutation: command.mutation)]
        case .shared(let shared):
            let positions = shared.writes.indices.map(UInt32.init)
            return writes(
                of: Transaction(conditions: [], commands: shared.writes.map { .mutation(.write($0)) }, positions: positions), origin)
        case .transaction(let transaction):
            return writes(
                of: transaction, origin, mayBeAborted: !transaction.conditions.isEmpty && entry.slot <= refusals.refusalsUnknownUpTo)
        case .twoPhase(.lock(let id, _, _)): locks[id] = locks[id] ?? entry.slot
        case .twoPhase(.prepare(let request)):
            prepared[request.id] = writes(of: request.transaction, origin, lockedAt: locks.removeValue(forKey: request.id) ?? entry.slot)
        case .twoPhase(.abort(let id)):
            prepared[id] = nil
            locks[id] = nil
        case .twoPhase(.commit(let id, _)): return commit(id, refusing: refusals[entry.slot])
        default: break
        }
        return []
    }

    mutating func commit(_ id: TransactionID, refusing refusal: RefusedCommands? = nil) -> [Write] {
        (prepared.removeValue(forKey: id) ?? []).filter { refusal?.includes($0.position) != true }
    }

    private func writes(of transaction: Transaction, _ origin: CommandOrigin, mayBeAborted: Bool = false, lockedAt: Slot? = nil)
        -> [Write]
    {
        transaction.commands.enumerated().compactMap { position, command in
            guard case .mutation(.write(let write)) = command, write.operation.mayChange(key),
                refusals[origin.slot]?.includes(position) != true
            else { return nil }
            var origin = origin
            origin.position = transaction.position(ofCommandAt: position)
            return Write(origin: origin, mutation: .write(write), position: position, mayBeAborted: mayBeAborted, lockedAt: lockedAt)
        }
    }
}

extension WriteOperation {
    /// An equivalent command in `redis-cli` syntax, or else a comment.
    package var redisText: String { redisCommand.lines ?? "# no command: \(name)" }
}
