import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// A command that a leader has taken, and that its table has not been given.
struct Proposal {
    let origin: NodeID
    let session: SessionID
    let sequence: UInt64
    var command: [UInt8]
    /// Set for a procedure that has not run yet. Nothing behind it in the queue is proposed.
    var call: ProcedureCall?
    /// Ascends along the log's order for the proposals that `LogTail` knows, and is 0 for the others.
    var number: UInt64 = 0
    /// Nil until `summarize` is called. A leader decodes commands only while something waits.
    var summary: ProposalSummary?

    var id: CommandID { CommandID(session: session, sequence: sequence) }

    mutating func summarize() -> ProposalSummary {
        if let summary { return summary }
        let decoded = ProposalSummary(command)
        summary = decoded
        return decoded
    }
}

/// What decides whether a proposal waits, and whether others wait for it.
final class ProposalSummary {
    /// The sequence of the command that has to be applied first, or 0.
    private(set) var previous: UInt64 = 0
    private(set) var namedKeys: [Key] = []
    private(set) var locksWholeDatabase: Bool = false
    /// Empty if the command can't change or lock a row. A script's grows by the keys that its runs meet.
    var readWriteSet = ReadWriteSet()
    /// Set for a lock or a prepare.
    private(set) var lockRequest: (id: TransactionID, isLock: Bool)?
    /// For the effects of a slow script: the rows as they will be. Nil stands for a deleted key.
    var written: [Key: FoundRow?] = [:]
    /// When it first had to wait. It keeps that rank if it has to wait again.
    var waitsSince: Instant?

    init(writingAllKeysAfter previous: UInt64) {
        self.previous = previous
        locksWholeDatabase = true
        readWriteSet = .allKeys(isExclusive: true)
    }

    init(_ bytes: [UInt8]) {
        guard let command = try? SessionCommand(bytes: bytes) else { return }
        previous = command.previous
        namedKeys = command.mutation.keys.all
        let whole = ReadWriteSet(.mutation(command.mutation))
        locksWholeDatabase = whole.usesWholeDatabase
        switch command.mutation {
        case .transaction(let transaction) where transaction.isReadOnly: break
        case .write, .shared, .transaction, .removeExpired: readWriteSet = whole
        case .procedure: readWriteSet = ReadWriteSet(namedKeys, isExclusive: true)
        case .twoPhase(let step):
            readWriteSet = whole
            if step.takesLocks, let id = step.id { lockRequest = (id, step.isLock) }
        default: break
        }
    }
}
