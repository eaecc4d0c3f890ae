import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// A command at the leader, from its arrival until its entry is given to the table.
struct Proposal {
    let origin: NodeID
    let session: SessionID
    let sequence: UInt64
    var command: [UInt8]
    /// The procedure, such as a script, that has to run before this proposal can get a slot. Nil for a plain command, and after the run.
    /// While it is set, nothing behind this proposal in the queue is proposed.
    var procedureToRun: ProcedureCall?
    /// The proposal's number in `LogTail`, which lets scripts see the effects of proposals that are not applied yet. The numbers ascend in
    /// the log's order. 0 if the proposal has not been passed to `LogTail`.
    var sequenceInLogTail: UInt64 = 0
    /// The command's decoded keys, cached by `cachedSummary`. It is usually nil: the leader decodes a command only to see whether it has to
    /// wait behind a script or a key move.
    var summary: ProposalSummary?

    var id: CommandID { CommandID(session: session, sequence: sequence) }

    mutating func cachedSummary() -> ProposalSummary {
        if let summary { return summary }
        let decoded = ProposalSummary(command)
        summary = decoded
        return decoded
    }
}

/// The facts from a decoded command that decide whether it has to wait, and whether others have to wait for it.
final class ProposalSummary {
    /// The sequence number of the session's command that has to be applied before this one, or 0 if there is none.
    private(set) var previousSequence: UInt64 = 0
    private(set) var keysInArguments: [Key] = []
    private(set) var usesWholeDatabase: Bool = false
    /// The keys that the command reads and writes. It is empty if the command can't change or lock a row. For a script it starts with the
    /// declared keys, and each attempt to run the script adds the keys that it has used.
    var readWriteSet = ReadWriteSet()
    /// The locks that the command takes for a transaction across shards, if any. `isLock` is true for a plain lock request, and false for a
    /// two-phase prepare.
    private(set) var lockRequest: (id: TransactionID, isLock: Bool)?
    /// The rows that a script from the slow-script thread has written, so that the next script can read them before the table has applied
    /// them. A nil row is a deleted key. Nil for other commands, and if the script has written anything but strings.
    var writtenRows: [Key: FoundRow?]?
    /// When the command first entered the wait queue, which is ordered by this time. So a command that waits again keeps its position.
    var firstWaitBeganAt: Instant?

    init(writingAllKeysAfter previous: UInt64) {
        self.previousSequence = previous
        usesWholeDatabase = true
        readWriteSet = .allKeys(isExclusive: true)
    }

    init(_ bytes: [UInt8]) {
        guard let command = try? SessionCommand(bytes: bytes) else { return }
        previousSequence = command.previous
        keysInArguments = command.mutation.keys.all
        let whole = ReadWriteSet(.mutation(command.mutation))
        usesWholeDatabase = whole.usesWholeDatabase
        switch command.mutation {
        case .transaction(let transaction) where transaction.isReadOnly: break
        case .write, .shared, .transaction, .removeExpired: readWriteSet = whole
        case .procedure: readWriteSet = ReadWriteSet(keysInArguments, isExclusive: true)
        case .twoPhase(let step):
            readWriteSet = whole
            if step.takesLocks, let id = step.id { lockRequest = (id, step.isLock) }
        default: break
        }
    }
}
