import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// One request to run a procedure at the leader, with the sources of its scripts and its position in the sender's session.
final class ProcedureCall: Sendable {
    let origin: NodeID
    let id: CommandID
    /// The sender has the answers to all sequence numbers below this one. Copied from the `SessionCommand`, like the next two properties.
    let answeredBelow: UInt64
    let previousSequence: UInt64
    let orderedPredecessor: CommandID?
    let procedure: Procedure
    private let isOrdered: Bool
    private let workMax: UInt16

    init(_ procedure: Procedure, of command: SessionCommand, from origin: NodeID, workMax: UInt16) {
        self.workMax = workMax
        id = CommandID(session: command.session, sequence: command.sequence)
        answeredBelow = command.answeredBelow
        previousSequence = command.previous
        orderedPredecessor = command.orderedPredecessor
        isOrdered = command.isOrdered
        self.procedure = procedure
        self.origin = origin
    }

    /// Returns the log entry that replaces the procedure: its effects, which answer with the script's reply. The entry has the highest
    /// limit on answer sizes, since under a lower one its commands would act differently from what the script has seen. `offset` is the
    /// clock offset under which the script got its time.
    func entry(_ effects: Transaction, _ preconditions: Preconditions, _ offset: ClockOffset, at level: FeatureLevel) -> SessionCommand {
        SessionCommand(
            session: id.session, sequence: id.sequence, answeredBelow: answeredBelow, previous: previousSequence, isOrdered: isOrdered,
            mutation: .transaction(level >= .v3 ? effects.with(preconditions: preconditions) : effects),
            time: offset.groupTime(of: preconditions.time),
            answerBytesMax: level >= .v3 ? UInt32(Outcome.bytesMax) : nil, workMax: level >= .v3 ? workMax : nil,
            rules: EntryRules(level: level.rawValue))
    }

    /// An entry that only answers with an error. Unlike a refusal, it is final whichever other attempts are in flight, and the commands
    /// behind it go on.
    func entry(answering error: String, at level: FeatureLevel) -> SessionCommand {
        entry(Transaction(conditions: [], commands: [], reply: Procedure.reply(error: error)), Preconditions(time: 0), .zero, at: level)
    }

    /// Returns effects that change nothing, because their condition never holds. When they are applied, the client's node gets the outcome
    /// that the session has stored, learns that another shard has one of `keys`, or sends the procedure again.
    func alwaysFailingEffects(naming keys: [Key]? = nil) -> Transaction {
        let keys = keys ?? [procedure.keys.first ?? []]
        return Transaction(conditions: keys.map { WatchedKey(key: $0, modifiedSlot: .max) }, commands: [])
    }
}
