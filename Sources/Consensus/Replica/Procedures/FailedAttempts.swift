import DecreeCommands
import DecreePaxos
import DecreeShardState

/// The keys whose writers have to wait while a slow script runs. A first run claims only the keys that the script has declared. Each
/// failed run widens the claim, so that a script ends after at most four runs.
struct ScriptClaim {
    /// After this many widenings, the next one claims all keys. The script evidently meets other keys in each run.
    private static let wideningsMax = 2

    private(set) var keys = ReadWriteSet()
    /// Whether all keys are claimed, and the leader also holds back every entry that would advance the log's time, so that no key expires.
    private(set) var isExclusive = false
    private var wideningCount = 0

    /// The claim for the next run, after this one has met a lock.
    func widened(by usage: ScriptTableView.Usage) -> ScriptClaim {
        guard usage.includesUnclaimedKeys else { return self }
        return ScriptClaim(
            keys: wideningCount < Self.wideningsMax ? usage.keys : .allKeys(isExclusive: true), wideningCount: wideningCount + 1)
    }

    /// The claim for the next run, after a row has changed under this one. If all its keys were claimed, no client has changed the row. It
    /// has probably expired.
    func afterConflict(_ usage: ScriptTableView.Usage) -> ScriptClaim {
        usage.includesUnclaimedKeys && wideningCount < Self.wideningsMax ? widened(by: usage) : .exclusive
    }

    static var exclusive: ScriptClaim { ScriptClaim(keys: .allKeys(isExclusive: true), isExclusive: true) }
}

/// What a leader remembers of the commands that it may have to run again, until they are applied. It only makes the next attempt more
/// likely to succeed, so forgetting is safe.
final class FailedAttempts {
    private struct Claims {
        var current = ScriptClaim()
        /// Replaces `current` if the log entry of the last run fails.
        var afterConflict: (claim: ScriptClaim, predecessor: CommandID)?
        var changedAt: Instant
    }

    private static let commandsMax: Int = 8192

    /// The commands whose last attempt failed when it was applied: the rows that they had read had changed, they were too long, or their
    /// predecessor in the session had failed.
    private(set) var failedCommands: Set<CommandID> = []
    /// The last failure of each command that has been refused as too long.
    private(set) var longTransactions: [CommandID: CommandFailure] = [:]
    private var claimsByCommand: [CommandID: Claims] = [:]
    /// A claim can have many keys, and its node may never send the command again. So it is dropped after this time.
    private let claimLifetime: TimeSpan

    init(procedureTimeout: TimeSpan) { claimLifetime = procedureTimeout * 16 }

    func wasLastRefusedAsLong(_ id: CommandID) -> Bool { longTransactions[id] == .takesLong }

    func claim(of id: CommandID) -> ScriptClaim { claimsByCommand[id]?.current ?? ScriptClaim() }

    func setClaim(_ claim: ScriptClaim, of id: CommandID, at now: Instant) {
        if claimsByCommand.values.contains(where: { now - $0.changedAt > claimLifetime }) {
            claimsByCommand = claimsByCommand.filter { now - $0.value.changedAt <= claimLifetime }
        }
        claimsByCommand[id] = Claims(current: claim, changedAt: now)
    }

    func recordProposedRun(of call: ProcedureCall, _ usage: ScriptTableView.Usage, at now: Instant) {
        let current = claim(of: call.id)
        setClaim(current, of: call.id, at: now)
        let predecessor = CommandID(session: call.id.session, sequence: call.previousSequenceInSession)
        claimsByCommand[call.id]?.afterConflict = (current.afterConflict(usage), predecessor)
    }

    /// Records the outcome of an applied entry. Returns whether it has failed in such a way that its node sends the command again.
    func recordOutcome(_ outcome: Outcome, of id: CommandID) -> Bool {
        guard case .failed(let failure) = outcome, failure == .outOfOrder || failure == .takesLong else {
            if !failedCommands.isEmpty, failedCommands.remove(id) != nil { longTransactions[id] = nil }
            if !claimsByCommand.isEmpty { claimsByCommand[id] = nil }
            return false
        }
        if failedCommands.count >= Self.commandsMax {
            failedCommands = longTransactions.count < Self.commandsMax / 2 ? Set(longTransactions.keys) : []
        }
        if failedCommands.isEmpty { longTransactions = [:] }
        failedCommands.insert(id)
        if failure == .takesLong || longTransactions[id] != nil { longTransactions[id] = failure }
        // A failure that only follows from the predecessor's says nothing about the script's keys.
        if let (claim, predecessor) = claimsByCommand[id]?.afterConflict.take(), !failedCommands.contains(predecessor) {
            claimsByCommand[id]?.current = claim
        }
        return true
    }

    func removeAll() {
        failedCommands = []
        longTransactions = [:]
        claimsByCommand = [:]
    }
}
