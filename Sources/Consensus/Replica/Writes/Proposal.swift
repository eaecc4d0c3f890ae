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
    /// The procedure that has to run before this proposal can get a slot; nil for a plain command, and after the run. While it is set,
    /// nothing behind it in the queue is proposed.
    var call: ProcedureCall?
    /// The number by which `LogTail` knows this proposal, ascending in the log's order. 0 if `LogTail` has not been given the proposal.
    var number: UInt64 = 0
    /// The decoded keys of the command, cached by `summarize`. It is usually nil, since a leader decodes commands only while some command
    /// waits.
    var summary: ProposalSummary?

    var id: CommandID { CommandID(session: session, sequence: sequence) }

    mutating func summarize() -> ProposalSummary {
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
    private(set) var namedKeys: [Key] = []
    private(set) var locksWholeDatabase: Bool = false
    /// The keys that the command reads and writes; empty if it can't change or lock a row. For a script, the set grows by the keys that its
    /// runs use.
    var readWriteSet = ReadWriteSet()
    /// Set if the command takes locks for a transaction across shards. `isLock` is true for a lock request, and false for a prepare.
    private(set) var lockRequest: (id: TransactionID, isLock: Bool)?
    /// The rows that a slow script's effects will write, so that the next script can read them before they are applied. A nil row is a
    /// deleted key.
    var writtenRows: [Key: FoundRow?] = [:]
    /// When the command first had to wait. If it has to wait again, this time keeps its position in the queue.
    var waitsSince: Instant?

    init(writingAllKeysAfter previous: UInt64) {
        self.previousSequence = previous
        locksWholeDatabase = true
        readWriteSet = .allKeys(isExclusive: true)
    }

    init(_ bytes: [UInt8]) {
        guard let command = try? SessionCommand(bytes: bytes) else { return }
        previousSequence = command.previous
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
