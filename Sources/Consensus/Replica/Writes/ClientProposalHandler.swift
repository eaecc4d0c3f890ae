import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Receives the writes and scripts that any node sends to this replica, passes them on to be proposed, and sends back their outcomes.
final class ClientProposalHandler {
    /// Runs procedures, such as scripts. It is nil until the first one arrives.
    private(set) var procedureScheduler: ProcedureScheduler?
    private let localNode: NodeID
    private let procedureTimeout: TimeSpan
    private let replica: Replica
    private let transactionRecovery: TransactionRecovery
    private let procedurePort: any ProcedurePort
    private let table: any TablePort
    private let messageTransport: ServiceMessageRouter

    init(
        _ settings: ShardServer.Settings, _ replica: Replica, _ transactions: TransactionRecovery, procedures: any ProcedurePort,
        table: any TablePort, messageTransport: ServiceMessageRouter
    ) {
        localNode = settings.localNode
        procedureTimeout = settings.cluster.procedureTimeout
        self.replica = replica
        self.transactionRecovery = transactions
        procedurePort = procedures
        self.table = table
        self.messageTransport = messageTransport
    }

    // MARK: Receiving commands from the nodes

    /// Passes a client's command on to the replica, or refuses it. If `refusesScripts` is true, a script is refused for now, and its node
    /// resends it later. A transaction's new locks on `keysAboutToMove` are refused, since those keys are about to move to another shard.
    func receiveProposal(
        from origin: NodeID, session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8],
        refusesScripts holdsScripts: @autoclosure () -> Bool, keysAboutToMove barredKeys: @autoclosure () -> [KeyBounds]
    ) {
        guard replica.status.level >= .floor else {
            return refuse(session: session, sequence: sequence, replica.notLeaderRefusal, to: origin)
        }
        // Refuse another node's command if it can't be decoded: in the log it would stop every replica that applies it.
        guard origin == localNode || SessionCommand.isReadable(command, atLevel: replica.status.level.rawValue) else {
            return refuse(session: session, sequence: sequence, .notLeader(nil), to: origin)
        }
        // A session's first command may come from a node that does not know the group's feature level yet, so tell it.
        if sequence == 1, origin != localNode, replica.status.leads != nil {
            messageTransport.send(.level(replica.status.level.rawValue), to: origin)
        }
        if SessionCommand.isProcedure(command) {
            lazyProcedureScheduler.enqueue(from: origin, previous: previous, command, isHeld: holdsScripts())
        } else if let procedureScheduler, procedureScheduler.isLongTransaction(CommandID(session: session, sequence: sequence)) {
            procedureScheduler.enqueueLongTransaction(from: origin, previous: previous, command)
        } else if mustRefuseLocks(of: command, keysAboutToMove: barredKeys) {
            refuse(session: session, sequence: sequence, .busy, to: origin)
        } else {
            replica.propose(from: origin, session: session, sequence: sequence, previous: previous, command: command)
        }
    }

    /// Checks the leader's waiting commands for timeouts, tells their nodes that they still wait, and releases those that are ready.
    func advanceWaitingCommands() {
        if replica.proposals.waitQueue.beginTimeoutCheckIfDue() {
            procedureScheduler?.checkWaitTimeouts()
            for proposal in replica.proposals.waitQueue.takeProposalsDueForWaitNotice() {
                messageTransport.send(.waiting(session: proposal.session, sequence: proposal.sequence), to: proposal.origin)
            }
        }
        replica.proposals.enqueueReadyWaiters()
        procedureScheduler?.runNextProcedures()
    }

    /// Whether to refuse a transaction across shards that has no locks here yet and wants some, because its keys are about to move or a
    /// script waits for them. Otherwise a stream of transactions could keep the keys locked for ever. For a script's sake, only a two-phase
    /// prepare is refused, since its wait would stall the transaction's other shards. A plain lock request queues behind the script.
    private func mustRefuseLocks(of command: [UInt8], keysAboutToMove barredKeys: () -> [KeyBounds]) -> Bool {
        guard SessionCommand.takesLocks(command), replica.proposals.waitQueue.count > 0 || !barredKeys().isEmpty,
            case .twoPhase(let step)? = try? SessionCommand(bytes: command).mutation, step.id.flatMap(transactionRecovery.state) == nil
        else { return false }
        let locks = step.readWriteSet
        return barredKeys().contains(where: locks.uses) || !step.isLock && replica.proposals.waitQueue.wouldLocksDelayScript(locks)
    }

    private var lazyProcedureScheduler: ProcedureScheduler {
        let scheduler =
            procedureScheduler
            ?? ProcedureScheduler(scriptEngine: procedurePort, replica: replica, table: table, procedureTimeout: procedureTimeout)
        procedureScheduler = scheduler
        return scheduler
    }

    // MARK: Sending outcomes back to the nodes

    func sendOutcome(_ command: AppliedCommand, isLeader: Bool) {
        if isLeader, case .failed(.takesLong) = command.outcome { _ = lazyProcedureScheduler }
        procedureScheduler?.commandWasApplied(command)
        // Every replica applies the command, but only two answer it: the replica on the sending node, from its own table, and the leader.
        let origin = NodeID(rawValue: command.session.node)
        guard command.session != .none, isLeader || origin == localNode else { return }
        messageTransport.send(.outcome(session: command.session, sequence: command.sequence, command.outcome), to: origin)
    }

    func refuse(session: SessionID, sequence: UInt64, _ refusal: Refusal, to origin: NodeID) {
        messageTransport.send(.refused(session: session, sequence: sequence, refusal), to: origin)
    }
}
