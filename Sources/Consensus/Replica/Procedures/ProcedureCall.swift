import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// One request to run a procedure at the leader, with the sources of its scripts and its position in the sender's session.
final class ProcedureCall: Sendable {
    let senderNode: NodeID
    let id: CommandID
    /// The sender has the answers to all of its session's sequence numbers below this one. This and the next two properties are copied from
    /// the `SessionCommand`.
    let firstUnansweredSequence: UInt64
    let previousSequenceInSession: UInt64
    let predecessorToWaitFor: CommandID?
    let procedure: Procedure
    private let keepsSessionOrder: Bool
    private let workUnitsPerLogEntryMax: UInt16

    init(_ procedure: Procedure, of command: SessionCommand, from origin: NodeID, workUnitsPerLogEntryMax: UInt16) {
        self.workUnitsPerLogEntryMax = workUnitsPerLogEntryMax
        id = CommandID(session: command.session, sequence: command.sequence)
        firstUnansweredSequence = command.answeredBelow
        previousSequenceInSession = command.previous
        predecessorToWaitFor = command.orderedPredecessor
        keepsSessionOrder = command.isOrdered
        self.procedure = procedure
        self.senderNode = origin
    }

    /// Returns the command that enters the log instead of the procedure. It holds the script's writes and reply (`effects`).
    ///
    /// It gets the highest limit on answer sizes, since under a lower one the writes could act differently from what the script has seen.
    /// `offset` is the correction from `DECREE RESETCLOCK` that was in force when the script read the time.
    func makeLogCommand(_ effects: Transaction, _ preconditions: Preconditions, _ offset: ClockOffset, at level: FeatureLevel)
        -> SessionCommand
    {
        SessionCommand(
            session: id.session, sequence: id.sequence, answeredBelow: firstUnansweredSequence, previous: previousSequenceInSession,
            isOrdered: keepsSessionOrder,
            mutation: .transaction(level >= .v3 ? effects.with(preconditions: preconditions) : effects),
            time: offset.groupTime(of: preconditions.time),
            answerBytesMax: level >= .v3 ? UInt32(Outcome.bytesMax) : nil, workMax: level >= .v3 ? workUnitsPerLogEntryMax : nil,
            rules: EntryRules(level: level.rawValue))
    }

    /// Returns a log command that writes nothing, and answers the client with `error`. Unlike a refusal outside the log, it also settles
    /// any retries of the call that are in flight, and lets the session's later commands go on.
    func makeLogCommand(answeringWithError error: String, at level: FeatureLevel) -> SessionCommand {
        makeLogCommand(
            Transaction(conditions: [], commands: [], reply: Procedure.reply(error: error)), Preconditions(time: 0), .zero, at: level)
    }

    /// Returns a transaction that changes nothing, because its condition never holds. It stands in for a procedure that can't run here.
    /// Applying it gives the client's node the right answer: the stored outcome of a duplicate, the news that one of `keys` has moved to
    /// another shard, or a failure after which the node sends the procedure again.
    func alwaysFailingTransaction(naming keys: [Key]? = nil) -> Transaction {
        let keys = keys ?? [procedure.keys.first ?? []]
        return Transaction(conditions: keys.map { WatchedKey(key: $0, modifiedSlot: .max) }, commands: [])
    }
}
