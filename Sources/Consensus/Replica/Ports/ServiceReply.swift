package import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

package enum ServiceReply: Hashable, Sendable {
    case outcome(Outcome)
    case failed(ServiceFailure)

    var outcome: Outcome? { if case .outcome(let outcome) = self { outcome } else { nil } }

    /// This reply, with the failure `indeterminate` replaced by `unavailable`. Use it for reads that went through the log: a read changes
    /// nothing even if it was applied, so it is always safe to retry.
    package var withIndeterminateAsUnavailable: ServiceReply {
        if case .failed(.indeterminate) = self {
            .failed(.unavailable("no answer to this read came from its shard; try again"))
        } else {
            self
        }
    }

    /// Decodes the answer to `Query.transfers`, which lists a shard's moves of keys to or from other shards. Nil if the query has failed.
    package var decodedKeyTransfers: KeyTransfers? {
        switch self {
        case .outcome(.values(let found)): KeyTransfers(answer: Array(found))
        case .outcome: KeyTransfers()
        case .failed: nil
        }
    }
}

/// Why a command has no outcome. Except for `indeterminate`, the command has not been applied and never will be.
package enum ServiceFailure: Hashable, Sendable {
    /// No shard owns the key. The text names the shards and their ranges.
    case noShardForKey(String)
    /// Nothing happened: no leader was reached before the request timed out.
    case unavailable(String)
    /// The command may have been applied: a leader received it, and no answer came before the request timed out.
    case indeterminate(String)
    /// Nothing happened: a queue or another resource is at its limit. The client can try again.
    case busy(String)
    /// Nothing happened: the disks have no free space.
    case diskFull(String)
    /// Nothing happened: the command, or the answer to a read, exceeds the size limit of a message between nodes.
    case tooLarge(String)
    /// A read from this node's own table, as after `READONLY`, was refused because the table is older than the staleness bound.
    case replicaTooStale(String)

    package var isDefinitelyNotApplied: Bool {
        if case .indeterminate = self { false } else { true }
    }

    package static let replicaRemoved: ServiceFailure = .unavailable("this node's replica has just been removed: nothing happened")

    package static func leaderBusy(in shard: String) -> ServiceFailure { .busy("shard \(shard)'s leader has its hands full; try again") }

    package static func diskFull(in shard: String) -> ServiceFailure {
        .diskFull("the disks of shard \(shard) have no room: nothing was written; reads and deletes go on, make room")
    }

    package static func cancelled(mayHaveWritten: Bool) -> ServiceFailure {
        guard mayHaveWritten else { return .unavailable("the task was cancelled: nothing has happened") }
        return .indeterminate("the task was cancelled before the answer came: the write may have happened")
    }

    /// The failure of a write whose group is led by the last release, and is still below `FeatureLevel.floor`.
    package static let heldBelowFloor: ServiceFailure = .unavailable(
        "a member has not run decree \(FeatureLevel.floor.release) yet, so nothing happened: upgrade the leader, which decree status names")

    package static func featureLevelNotReached(_ level: FeatureLevel) -> ServiceFailure {
        .unavailable("this command can be used once every node runs decree \(level.release) or newer: decree status says which do not")
    }
}

extension ServiceFailure {
    package var errorText: String { "\(codeAndText.code) \(codeAndText.text)" }

    package var codeAndText: (code: StaticString, text: String) {
        switch self {
        case .noShardForKey(let text): ("NOSHARD", text)
        case .unavailable(let text): ("UNAVAILABLE", text)
        case .indeterminate(let text): ("INDETERMINATE", text)
        case .busy(let text): ("BUSY", text)
        case .diskFull(let text): ("DISKFULL", text)
        case .tooLarge(let text): ("ERR", text)
        case .replicaTooStale(let text): ("STALE", text)
        }
    }
}

extension ServiceFailure {
    /// The failure of a read from this node's own table, if that is older than the staleness bound. `age` is nil if unknown.
    static func replicaTooStale(_ shard: String, age: TimeSpan?, bound: TimeSpan) -> ServiceFailure {
        let state = age.map { "is \(Int($0.milliseconds)) ms old" } ?? "can't tell how old it is"
        return .replicaTooStale(
            "this datacenter's copy of \(shard) \(state); the bound is \(Int(bound.milliseconds)) ms: READWRITE asks the leader")
    }
}
