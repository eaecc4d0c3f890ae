import DecreeCommands
import DecreeInvariants
package import DecreePaxos
package import DecreeShardState

/// Tracks what a leader has proposed for each session under its ballot, to propose a session's commands in order, and each only once.
package struct SessionOrder {
    private struct SessionProgress {
        var lastProposedSequence: UInt64 = 0
        var lastAppliedSequence: UInt64 = 0
        /// The sequence numbers of commands that were held in the wait queue, and are not applied yet. Later commands overtake them, so
        /// `lastProposedSequence` and `lastAppliedSequence` do not tell whether they are in flight.
        var sequencesDelayedInWaitQueue: Set<UInt64> = []
        /// The highest sequence number proposed so far. It is tracked only once a transaction of the session has been refused as too long.
        /// From then on, a retry counts as a delayed command, so that the later commands still count as in flight. Otherwise each refusal
        /// would put all of those into the log again, and a duplicate of a long transaction costs the tables as much as the original.
        var highestProposedSequence: UInt64?

        var hasCommandsInFlight: Bool {
            highestProposedSequence ?? lastProposedSequence > lastAppliedSequence || !sequencesDelayedInWaitQueue.isEmpty
        }
    }

    private var ballot: Ballot?
    private var sessionProgress: [SessionProgress] = []
    private var progressIndexBySession: [SessionID: Int] = [:]
    /// Caches the last lookup in `progressIndexBySession`. Consecutive commands mostly have the same session, and each command looks it up
    /// several times.
    private var cachedIndexLookup: (session: SessionID, position: Int)?

    /// When this many sessions are tracked, the idle ones are forgotten.
    private var sessionCountToPruneAt = Sessions.sessionsMax

    package init(ballot: Ballot? = nil) { self.ballot = ballot }

    private mutating func progressIndex(of session: SessionID) -> Int? {
        if cachedIndexLookup?.session != session { cachedIndexLookup = progressIndexBySession[session].map { (session, $0) } }
        return cachedIndexLookup?.position
    }

    /// Forgets all sessions if the ballot has changed. Proposals of an earlier ballot may have been lost, so their retries must not be
    /// taken for duplicates.
    mutating func resetIfBallotChanged(_ ballot: Ballot) { if self.ballot != ballot { self = SessionOrder(ballot: ballot) } }

    /// Whether the command has been proposed and not applied yet.
    package mutating func isInFlight(_ sequence: UInt64, of session: SessionID) -> Bool {
        guard let index = progressIndex(of: session) else { return false }
        return sequence <= sessionProgress[index].highestProposedSequence ?? sessionProgress[index].lastProposedSequence
            && sequence > sessionProgress[index].lastAppliedSequence
            || sessionProgress[index].sequencesDelayedInWaitQueue.contains(sequence)
    }

    /// Whether a command may be proposed now, given the sequence number of its predecessor in the session (0 if it has none). The
    /// predecessor has to be the command that was proposed last, or still be in flight.
    package mutating func mayPropose(after previous: UInt64, in session: SessionID) -> Bool {
        guard previous != 0, let index = progressIndex(of: session) else { return previous == 0 }
        return sessionProgress[index].lastProposedSequence == previous || isInFlight(previous, of: session)
    }

    package mutating func recordProposed(_ sequence: UInt64, of session: SessionID) {
        invariant(ballot != nil, "commands are proposed under a ballot")
        if progressIndex(of: session) == nil {
            if sessionProgress.count >= sessionCountToPruneAt { forgetIdleSessions() }
            progressIndexBySession[session] = sessionProgress.count
            sessionProgress.append(SessionProgress())
            invariant(progressIndexBySession.count == sessionProgress.count, "each session has one position")
        }
        updateProgress(session) { progress in
            progress.lastProposedSequence = sequence
            guard let highest = progress.highestProposedSequence else { return }
            if sequence > highest {
                progress.highestProposedSequence = sequence
            } else {
                progress.sequencesDelayedInWaitQueue.insert(sequence)
            }
        }
    }

    /// Forgets the sessions without a command in flight, since nothing tells a leader that a session has ended. If one of them is still
    /// used, its next command is refused, and its node sends it again without a predecessor, as after an election.
    private mutating func forgetIdleSessions() {
        let kept = progressIndexBySession.filter { sessionProgress[$0.value].hasCommandsInFlight }.sorted { $0.value < $1.value }
        sessionProgress = kept.map { sessionProgress[$0.value] }
        progressIndexBySession = Dictionary(uniqueKeysWithValues: kept.enumerated().map { ($1.key, $0) })
        cachedIndexLookup = nil
        sessionCountToPruneAt = kept.count + Sessions.sessionsMax
    }

    private mutating func updateProgress(_ session: SessionID, _ body: (inout SessionProgress) -> Void) {
        if let index = progressIndex(of: session) { body(&sessionProgress[index]) }
    }

    mutating func recordEnteredWaitQueue(_ id: CommandID) {
        updateProgress(id.session) { $0.sequencesDelayedInWaitQueue.insert(id.sequence) }
    }

    package mutating func recordApplied(_ command: AppliedCommand) {
        let sequence = command.sequence
        updateProgress(command.session) { progress in
            let wasOvertaken: Bool =
                !progress.sequencesDelayedInWaitQueue.isEmpty && progress.sequencesDelayedInWaitQueue.remove(sequence) != nil
            if case .failed(.takesLong) = command.outcome, progress.highestProposedSequence == nil {
                progress.highestProposedSequence = progress.lastProposedSequence
            }
            progress.lastAppliedSequence =
                wasOvertaken || progress.highestProposedSequence != nil ? max(sequence, progress.lastAppliedSequence) : sequence
        }
    }
}
