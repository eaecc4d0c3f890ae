import DecreeInvariants
import DecreePaxos
import DecreeShardState

/// Tracks what a leader has proposed for each session under its ballot, so that it proposes a session's commands in order, and each only
/// once.
struct SessionOrder {
    private struct Progress {
        var lastProposed: UInt64 = 0
        var lastApplied: UInt64 = 0
        /// The sequence numbers of commands that were held in the wait queue, and are not applied yet. Later commands overtake them, so
        /// `lastProposedSequence` and `lastAppliedSequence` do not tell whether they are in flight.
        var overtakenSequences: Set<UInt64> = []
    }

    private var ballot: Ballot?
    private var sessions: [Progress] = []
    private var positions: [SessionID: Int] = [:]
    /// Caches the last lookup in `progressIndexBySession`. Consecutive commands mostly have the same session, and each command looks it up
    /// several times.
    private var lastLookup: (session: SessionID, position: Int)?

    init(ballot: Ballot? = nil) { self.ballot = ballot }

    private mutating func position(of session: SessionID) -> Int? {
        if lastLookup?.session != session { lastLookup = positions[session].map { (session, $0) } }
        return lastLookup?.position
    }

    /// Forgets all sessions if the ballot has changed. Proposals of an earlier ballot may have been lost, so their retries must not be
    /// taken for duplicates.
    mutating func resetIfBallotChanged(_ ballot: Ballot) { if self.ballot != ballot { self = SessionOrder(ballot: ballot) } }

    /// Whether the command has been proposed and not applied yet.
    mutating func isInFlight(_ sequence: UInt64, of session: SessionID) -> Bool {
        guard let index = position(of: session) else { return false }
        return sequence <= sessions[index].lastProposed && sequence > sessions[index].lastApplied
            || sessions[index].overtakenSequences.contains(sequence)
    }

    /// Whether a command may be proposed now, given the sequence number of its predecessor in the session (0 if it has none). The
    /// predecessor has to be the command that was proposed last, or still be in flight.
    mutating func mayPropose(after previous: UInt64, in session: SessionID) -> Bool {
        guard previous != 0, let index = position(of: session) else { return previous == 0 }
        return sessions[index].lastProposed == previous || isInFlight(previous, of: session)
    }

    mutating func recordProposed(_ sequence: UInt64, of session: SessionID) {
        invariant(ballot != nil, "commands are proposed under a ballot")
        if position(of: session) == nil {
            positions[session] = sessions.count
            sessions.append(Progress())
            invariant(positions.count == sessions.count, "each session has one position")
        }
        updateProgress(session) { $0.lastProposed = sequence }
    }

    private mutating func updateProgress(_ session: SessionID, _ body: (inout Progress) -> Void) {
        if let index = position(of: session) { body(&sessions[index]) }
    }

    mutating func recordWaiting(_ id: CommandID) { updateProgress(id.session) { $0.overtakenSequences.insert(id.sequence) } }

    mutating func recordApplied(_ command: AppliedCommand) {
        let sequence: UInt64 = command.sequence
        updateProgress(command.session) { progress in
            let wasOvertaken: Bool = !progress.overtakenSequences.isEmpty && progress.overtakenSequences.remove(sequence) != nil
            progress.lastApplied = wasOvertaken ? max(sequence, progress.lastApplied) : sequence
        }
    }
}
