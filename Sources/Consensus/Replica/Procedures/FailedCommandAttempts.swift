import DecreeCommands
import DecreePaxos
import DecreeShardState

/// The keys that a slow script reserves (claims): other writes to them wait while it runs. The first run claims only the keys that the
/// script has declared. Each failed run widens the claim, so that a script needs at most four runs.
struct ScriptKeyClaim {
    /// How many times the keys that a failed run used are added to the claim. After that, all keys are claimed, since each run seems to use
    /// different ones.
    private static let wideningsMax = 2

    private(set) var keys = ReadWriteSet()
    /// Whether all keys are claimed, and the leader also holds back every entry that would advance the log's time, so that no key expires.
    private(set) var isExclusive = false
    private var wideningCount = 0

    /// Returns the claim for the next run, after a run has failed on a locked key.
    func widened(by usage: ScriptTableView.ReadDependencies) -> ScriptKeyClaim {
        guard usage.includesUnclaimedKeys else { return self }
        return ScriptKeyClaim(
            keys: wideningCount < Self.wideningsMax ? usage.keys : .allKeys(isExclusive: true), wideningCount: wideningCount + 1)
    }

    /// Returns the claim for the next run, after a row that the script read has changed. If the script had already claimed all keys that it
    /// used, the row has probably expired, so the next run also holds back expiry (`isExclusive`).
    func claimAfterConflict(_ usage: ScriptTableView.ReadDependencies) -> ScriptKeyClaim {
        usage.includesUnclaimedKeys && wideningCount < Self.wideningsMax ? widened(by: usage) : .exclusive
    }

    static var exclusive: ScriptKeyClaim { ScriptKeyClaim(keys: .allKeys(isExclusive: true), isExclusive: true) }
}

/// A leader's record of commands that have failed and will be resent. It only helps the next attempt to succeed, so it is safe to forget.
final class FailedCommandAttempts {
    private struct ClaimsOfCommand {
        var current = ScriptKeyClaim()
        /// The claim that replaces `current` if the last run's log entry fails, and the ID of the session's previous command.
        var claimAfterConflict: (claim: ScriptKeyClaim, predecessor: CommandID)?
        var changedAt: Instant
    }

    private static let failedCommandsMax: Int = 8192

    /// The commands whose last attempt failed when it was applied: the rows that they had read had changed, they were too long, or their
    /// predecessor in the session had failed.
    private(set) var failedCommands: Set<CommandID> = []
    /// The last failure of each command that has been refused as too long.
    private(set) var longTransactionFailures: [CommandID: CommandFailure] = [:]
    private var claimsByCommand: [CommandID: ClaimsOfCommand] = [:]
    /// How long a script's key claim is kept without being used. It may hold many keys, and the script's node may never retry.
    private let claimTimeToLive: TimeSpan

    init(procedureTimeout: TimeSpan) { claimTimeToLive = procedureTimeout * 16 }

    func wasLastRefusedAsLong(_ id: CommandID) -> Bool { longTransactionFailures[id] == .takesLong }

    func claim(of id: CommandID) -> ScriptKeyClaim { claimsByCommand[id]?.current ?? ScriptKeyClaim() }

    func setClaim(_ claim: ScriptKeyClaim, of id: CommandID, at now: Instant) {
        if claimsByCommand.values.contains(where: { now - $0.changedAt > claimTimeToLive }) {
            claimsByCommand = claimsByCommand.filter { now - $0.value.changedAt <= claimTimeToLive }
        }
        claimsByCommand[id] = ClaimsOfCommand(current: claim, changedAt: now)
    }

    func recordProposedRun(of call: ProcedureCall, _ usage: ScriptTableView.ReadDependencies, at now: Instant) {
        let current = claim(of: call.id)
        setClaim(current, of: call.id, at: now)
        let predecessor = CommandID(session: call.id.session, sequence: call.previousSequenceInSession)
        claimsByCommand[call.id]?.claimAfterConflict = (current.claimAfterConflict(usage), predecessor)
    }

    /// Records the outcome of an applied entry. Returns whether it has failed in such a way that its node sends the command again.
    func recordOutcome(_ outcome: Outcome, of id: CommandID) -> Bool {
        guard case .failed(let failure) = outcome, failure == .outOfOrder || failure == .takesLong else {
            if !failedCommands.isEmpty, failedCommands.remove(id) != nil { longTransactionFailures[id] = nil }
            if !claimsByCommand.isEmpty { claimsByCommand[id] = nil }
            return false
        }
        if failedCommands.count >= Self.failedCommandsMax {
            failedCommands = longTransactionFailures.count < Self.failedCommandsMax / 2 ? Set(longTransactionFailures.keys) : []
        }
        if failedCommands.isEmpty { longTransactionFailures = [:] }
        failedCommands.insert(id)
        if failure == .takesLong || longTransactionFailures[id] != nil { longTransactionFailures[id] = failure }
        // Claim more keys for the retry only if the session's previous command succeeded. Otherwise that command caused this failure.
        if let (claim, predecessor) = claimsByCommand[id]?.claimAfterConflict.take(), !failedCommands.contains(predecessor) {
            claimsByCommand[id]?.current = claim
        }
        return true
    }

    func removeAll() {
        failedCommands = []
        longTransactionFailures = [:]
        claimsByCommand = [:]
    }
}
