import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// One request to run a procedure at the leader, with the sources of its scripts and its position in the sender's session.
final class ProcedureCall: Sendable {
    enum Body {
        case procedure(Procedure)
        case longTransaction(LongTransaction)
    }

    let senderNode: NodeID
    let id: CommandID
    /// The sending node has the answers to all commands of its session with a lower sequence number. This and the next two properties are
    /// copied from the `SessionCommand`.
    let firstUnansweredSequence: UInt64
    let previousSequenceInSession: UInt64
    let predecessorToWaitFor: CommandID?
    let body: Body
    /// The last slot that any replica may have regarded as chosen when the call arrived. Nil if this leader could not serve reads yet.
    let readHorizon: Slot?
    private let keepsSessionOrder: Bool
    private let workUnitsPerLogEntryMax: UInt16

    init(_ body: Body, of command: SessionCommand, from origin: NodeID, readHorizon: Slot?, workUnitsPerLogEntryMax: UInt16) {
        self.workUnitsPerLogEntryMax = workUnitsPerLogEntryMax
        id = CommandID(session: command.session, sequence: command.sequence)
        firstUnansweredSequence = command.answeredBelow
        previousSequenceInSession = command.previous
        predecessorToWaitFor = command.orderedPredecessor
        keepsSessionOrder = command.isOrdered
        self.body = body
        self.readHorizon = readHorizon
        self.senderNode = origin
    }

    /// The keys that the request names or has watched.
    var declaredKeys: [Key] {
        switch body {
        case .procedure(let procedure): procedure.keys + procedure.watched.map(\.key)
        case .longTransaction(let long): long.command.mutation.keys.all
        }
    }

    /// The keys that the call reserves for its first run on the slow-script thread. Other writes to them wait meanwhile.
    var keysClaimedInFirstRun: ReadWriteSet {
        if case .longTransaction(let long) = body, long.usesWholeDatabase { return .allKeys(isExclusive: true) }
        return ReadWriteSet(declaredKeys, isExclusive: true)
    }

    /// Whether the call depends on `WATCH` versions. If so it can't read unapplied rows, which have no version yet.
    var watchesKeys: Bool {
        switch body {
        case .procedure(let procedure): !procedure.watched.isEmpty
        case .longTransaction(let long): !long.transaction.conditions.isEmpty
        }
    }

    /// Whether a run that writes nothing may be answered like a read, without a later check that its rows are unchanged. That requires that
    /// `machine` has applied the connection's previous command. It is never so for a client with `CLIENT TRACKING`: only the log entry
    /// registers its keys, so it would miss a change before that entry.
    func mayBeAnsweredAsRead(from machine: StateMachine) -> Bool {
        if case .procedure(let procedure) = body, procedure.tracker != nil { return false }
        guard readHorizon != nil, let outcomeCache = machine.sessions.session(id.session)?.outcomeCache else { return false }
        return previousSequenceInSession < firstUnansweredSequence || !outcomeCache.isUnapplied(previousSequenceInSession)
    }

    /// The limit on the answer's size under which the call has run. The call's log entry must use the same limit, since a write can depend
    /// on it: `XREADGROUP` delivers as many entries as fit.
    private var answerBytesMax: UInt32? {
        switch body {
        case .procedure: UInt32(Outcome.bytesMax)
        case .longTransaction(let long): long.command.answerBytesMax
        }
    }

    /// Returns the command that enters the log instead of the procedure. It holds the script's writes and reply (`effects`).
    ///
    /// `offset` is the correction from `DECREE RESETCLOCK` that was in force when the script read the time.
    func makeLogCommand(_ effects: Transaction, _ preconditions: Preconditions, _ offset: ClockOffset, at level: FeatureLevel)
        -> SessionCommand
    {
        SessionCommand(
            session: id.session, sequence: id.sequence, answeredBelow: firstUnansweredSequence, previous: previousSequenceInSession,
            isOrdered: keepsSessionOrder,
            mutation: .transaction(effects.with(preconditions: preconditions)),
            time: offset.groupTime(of: preconditions.time),
            answerBytesMax: answerBytesMax, workMax: workUnitsPerLogEntryMax,
            rules: EntryRules(level: level.rawValue))
    }

    /// Returns a log command that writes nothing, and answers the client with `reply`. Unlike a refusal outside the log, this also answers
    /// any retries of the call that are in flight, and does not make the session's later commands fail.
    func makeLogCommand(answering reply: Bytes, at level: FeatureLevel) -> SessionCommand {
        makeLogCommand(Transaction(conditions: [], commands: [], reply: reply), Preconditions(time: 0), .zero, at: level)
    }

    /// Returns a transaction that changes nothing, because its condition never holds. It stands in for a procedure that can't run here.
    /// Applying it gives the client's node the right answer: the stored outcome of a duplicate, the news that `key` has moved to
    /// another shard, or a failure after which the node sends the procedure again.
    func alwaysFailingTransaction(naming key: Key? = nil) -> Transaction {
        Transaction(conditions: [WatchedKey(key: key ?? declaredKeys.first ?? [], modifiedSlot: .max)], commands: [])
    }
}
