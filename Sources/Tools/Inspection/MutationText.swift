import DecreeCommands
import DecreeShardState
import DecreeSharding

/// Describes a mutation by the command that a client would send.
enum MutationText {
    private static var keys: KeyQuoter { KeyQuoter(KeyText.quoted) }

    static func of(_ mutation: Mutation) -> String {
        switch mutation {
        case .write(let write): write.operation.text(keys)
        case .shared(let shared): "pipeline: " + text(shared.writes.map(\.operation))
        case .removeExpired(let keys, _): keys.isEmpty ? "advance the time" : "remove expired \(Self.keys(keys))"
        case .transaction(let transaction): (transaction.reply == nil ? "EXEC " : "EVAL ") + text(transaction.writes)
        case .watchAbsent(let all): "WATCH \(keys(all))"
        case .procedure(let procedure): "\(counted(procedure.requests.count, "request")) of a procedure"
        case .changeLibraries(.delete(let name)): "FUNCTION DELETE \(KeyText.quoted(name))"
        case .changeLibraries(.load(let libraries, _)):
            libraries.isEmpty ? "FUNCTION FLUSH" : "FUNCTION LOAD \(keys(libraries.map(\.name)))"
        case .transfer(let command): text(command)
        case .twoPhase(let step): text(step)
        case .openSession(let timeToLive): "open a session, for \(timeToLive) ms"
        case .keepSession: "keep the session"
        case .resetClock: "DECREE RESETCLOCK"
        case .cancel(let ids): "refuse \(counted(ids.count, "overdue command"))"
        case .step: "go on with long commands"
        case .compareTables(let slot, let hash): "a quorum's tables had hash \(String(hash, radix: 16)) at slot \(slot)"
        case .compareRows(let slot, let hash): "correct tables had rows with hash \(String(hash, radix: 16)) at slot \(slot)"
        }
    }

    private static func text(_ command: TransferCommand) -> String {
        switch command {
        case .begin(let receiver, let keys): "move the keys from \(KeyText.quoted(keys.lower)) on to shard number \(receiver)"
        case .resumeServing(let receiver, _): "take keys back from shard number \(receiver)"
        case .handOver(let receiver, _): "hand keys over to shard number \(receiver)"
        case .remove(let receiver, _, _): "delete keys that shard number \(receiver) has now"
        case .prepare(_, let keys, _): "get the keys from \(KeyText.quoted(keys.lower)) on from another shard"
        case .claim(let keys, let isAwaited):
            "\(isAwaited ? "wait for" : "serve") the keys from \(KeyText.quoted(keys.lower)) \(keys.upper.map { "to \(KeyText.quoted($0))" } ?? "on")"
        case .restoreRanges(let transfers):
            text(.claim(transfers.initialTransfer?.keys ?? .all, isAwaited: false))
                + (transfers.all.count == 1 ? "" : ", except those of \(counted(transfers.all.count(where: \.hasLeft), "other shard"))")
        case .libraries: "copy function libraries from another shard"
        case .absentKeys: "copy the versions of watched keys from another shard"
        case .put(_, let rows, _): "copy \(counted(rows.count, "row")) of keys from another shard"
        case .open: "serve keys that have come from another shard"
        case .callOff: "call off a split"
        case .clear: "delete the rows of an earlier copy"
        case .merge(_, let step): "merge: " + text(step)
        }
    }

    private static func text(_ step: TwoPhaseCommand) -> String {
        switch step {
        case .lock(let id, let locks, _): "lock \(keys(locks.locks.map { $0.key ?? Array("all keys".utf8) })) for transaction \(id)"
        case .prepare(let prepare): "prepare transaction \(prepare.id): \(text(prepare.transaction.writes))"
        case .ask(let id): "has transaction \(id) been prepared?"
        case .commit(let id, _): "commit transaction \(id)"
        case .abort(let id): "abort transaction \(id)"
        case .stall(let id): "the decision on transaction \(id) is overdue"
        case .forget(let ids): "forget \(counted(ids.count, "committed transaction"))"
        }
    }

    private static func text(_ operations: [any WriteOperation]) -> String {
        let writes = operations.map { $0.text(keys) }
        let shown = writes.prefix(4).joined(separator: "; ")
        return writes.count > 4 ? "\(shown) … (\(writes.count) writes)" : shown
    }
}
