import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Collects the side results of applying an entry: the outcomes of earlier commands that finish only now, long reads to start, refused
/// commands, and changes to the records of cross-shard transactions. Confined to the table's thread.
final class ApplyEventRecorder {
    private let localNode: NodeID
    let longReadViews = LongReadViews()
    /// Whether clients wait for the outcomes of the entries that are being applied. It is false while the log is replayed.
    var areClientsWaiting: Bool = false
    var didApplyLongRead = false
    /// The outcomes and key changes of deferred commands. Such a command runs in steps or waits for locked keys, so it finishes at a later
    /// entry than its own.
    private var deferredCommandOutcomes: [AppliedCommand] = []
    /// The last key for which each multi-step write has sent keyspace notifications, indexed by the write's slot. It keeps a later step
    /// from sending them again.
    private var lastNotifiedKeyBySlot: [UInt64: Key] = [:]

    private var operatorNotices: [String] = []
    private var flushNoticeLimiter = FlushNoticeLimiter()
    private var changedTransactionRecords: [TransactionID: OpenTransaction?] = [:]
    /// Set when the next report to the replica has to list all open cross-shard transactions, and not only the changes. That is needed
    /// after the table was opened or replaced.
    var mustReportAllOpenTransactions: Bool = false
    /// The commands that were refused, and so had no effect, since the last batch. The next batch stores them, so that `decree sql` can
    /// show them.
    var refusedCommands: [RefusedCommandTable.Row] = []

    /// Only offline tools that replay a log set these two observers, of applied changes and of refused commands.
    var tracer: ReplayTracer?
    var onRefusedCommands: ((Slot, RefusedCommands) -> Void)?

    init(localNode: NodeID) { self.localNode = localNode }

    func record(_ event: ApplyEvent, _ rows: inout OverlaidRows) throws {
        switch event {
        case .willWrite(let mutation, let slot, let position):
            try tracer?.willApplyWrite(mutation, at: Slot(slot), position: position, rows)
        case .wrote(let mutation, let slot, let isLast, let isRefused):
            try tracer?.didApplyWrite(mutation, at: Slot(slot), isLast: isLast, isRefused: isRefused, &rows)
            let changes = rows.takeTrackedChanges(of: mutation, notified: lastNotifiedKeyBySlot[slot])
            lastNotifiedKeyBySlot[slot] = isLast ? nil : changes?.changes.last?.key ?? lastNotifiedKeyBySlot[slot]
            if let changes { deferredCommandOutcomes.append(AppliedCommand(changes)) }
        case .refused(let refusal, let slot):
            refusedCommands.append((Slot(slot), refusal))
            onRefusedCommands?(Slot(slot), refusal)
        case .part(let id, let open): changedTransactionRecords[id] = .some(open)
        case .finished(let id, let outcome): deferredCommandOutcomes.append(AppliedCommand(id, late: outcome))
        case .read(let read):
            didApplyLongRead = areClientsWaiting
            guard areClientsWaiting, mustAnswerOnThisReplica(read.command), try !longReadViews.tryAssignView(read, over: rows) else {
                return
            }
            deferredCommandOutcomes.append(AppliedCommand(read.command.id, late: try read.outcome(from: rows)))
        }
    }

    /// Whether this replica has to compute the answer to a long read-only transaction in the log. That is so in two cases: the read came
    /// from this replica's own node, or from a node without a table of this shard. In the second case the leader answers, and this replica
    /// may be the leader. That case is recognized by a smaller `answerBytesMax`.
    private func mustAnswerOnThisReplica(_ read: SessionCommand) -> Bool {
        read.session.node == localNode.rawValue || read.answerBytesMax ?? 0 < Outcome.bytesMax + Outcome.overshootBytesMax
    }

    func takeTransactionRecordChanges(all: @autoclosure () -> [OpenTransaction]) -> TransactionRecordChanges? {
        guard mustReportAllOpenTransactions || !changedTransactionRecords.isEmpty else { return nil }
        let changed = exchange(&changedTransactionRecords, with: [:])
        return exchange(&mustReportAllOpenTransactions, with: false)
            ? TransactionRecordChanges(all: all()) : TransactionRecordChanges(changed)
    }

    /// Queues a message for the operator with the slot of a `FLUSHALL` or `FLUSHDB`, which is needed to restore the keys.
    func queueNoticeOfFlushCommand(in shard: String, at slot: Slot, _ stamp: Stamp, _ outcome: Outcome) {
        if case .failed(let failure) = outcome, failure != .deferred { return }
        guard areClientsWaiting, let line = flushNoticeLimiter.record(in: shard, at: slot, unixMilliseconds: stamp.rawValue) else { return }
        operatorNotices.append(line)
    }

    /// Removes and returns the queued messages for the operator, which go to the node's log output.
    func takeOperatorNotices() -> [String] { exchange(&operatorNotices, with: []) }

    func moveDeferredCommandOutcomes(to outcomes: inout [AppliedCommand]) {
        if !deferredCommandOutcomes.isEmpty { outcomes += exchange(&deferredCommandOutcomes, with: []) }
    }
}
