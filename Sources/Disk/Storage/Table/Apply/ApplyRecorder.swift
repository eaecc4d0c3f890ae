import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Collects what the state machine reports while it applies an entry, beyond that entry's own outcome: late outcomes of deferred commands,
/// long reads, refusals and changed transaction parts. Confined to the table's thread.
final class ApplyRecorder {
    private let node: NodeID
    let longReads = LongReadViews()
    /// Whether clients wait for the outcomes. It is false while the log is replayed.
    var isAnswering: Bool = false
    var didApplyLongRead = false
    /// Outcomes and key changes of deferred commands, which come from a later entry than the command's own.
    private var lateOutcomes: [AppliedCommand] = []
    /// For each write that runs in steps, by its slot: the last key whose keyspace events it has caused. This keeps a later step from
    /// repeating them.
    private var lastNotifiedKeys: [UInt64: Key] = [:]

    private var notices: [String] = []
    private var changedParts: [TransactionID: OpenTransaction?] = [:]
    /// Set when the replica has to be sent all open transaction parts instead of the changes, because the table was opened or replaced.
    var mustReportAllParts: Bool = false
    /// The commands that had no effect since the last batch. The next batch stores them for `decree sql`.
    var refusals: [RefusalTable.Row] = []

    /// Observers that only offline tools set.
    var keyWatch: KeyWatch?
    var onRefusal: ((Slot, RefusedCommands) -> Void)?

    init(node: NodeID) { self.node = node }

    func record(_ event: ApplyEvent, _ rows: inout OverlaidRows) throws {
        switch event {
        case .wrote(let mutation, let slot, let isLast):
            try keyWatch?.didWrite(mutation, at: Slot(slot), isLast: isLast, &rows)
            let changes = rows.takeChanges(of: mutation, notified: lastNotifiedKeys[slot])
            lastNotifiedKeys[slot] = isLast ? nil : changes?.changes.last?.key ?? lastNotifiedKeys[slot]
            if let changes { lateOutcomes.append(AppliedCommand(changes)) }
        case .refused(let refusal, let slot):
            refusals.append((Slot(slot), refusal))
            onRefusal?(Slot(slot), refusal)
        case .part(let id, let open): changedParts[id] = .some(open)
        case .finished(let id, let outcome): lateOutcomes.append(AppliedCommand(id, late: outcome))
        case .read(let read):
            didApplyLongRead = isAnswering
            guard isAnswering, mustAnswer(read.command), try !longReads.add(read, over: rows) else { return }
            lateOutcomes.append(AppliedCommand(read.command.id, late: try read.outcome(from: rows)))
        }
    }

    /// Whether this replica has to compute the answer to a long read in the log. A node with a table answers its own reads. A read from a
    /// node without one is recognized by its lower limit on the answer: the leader answers it, and this replica may be the leader.
    private func mustAnswer(_ read: SessionCommand) -> Bool {
        read.session.node == node.rawValue || read.answerBytesMax ?? 0 < Outcome.bytesMax + Outcome.excessBytes
    }

    func takePartChanges(all: @autoclosure () -> [OpenTransaction]) -> TransactionRecordChanges? {
        guard mustReportAllParts || !changedParts.isEmpty else { return nil }
        let changed: [TransactionID: OpenTransaction?] = exchange(&changedParts, with: [:])
        return exchange(&mustReportAllParts, with: false) ? TransactionRecordChanges(all: all()) : TransactionRecordChanges(changed)
    }

    /// Queues a log message with the slot of a `FLUSHALL` or `FLUSHDB`, which an operator needs to restore the keys. It urges haste: a
    /// node's own directory can't be restored to that slot once its log is compacted beyond its snapshots.
    func recordFlushNotice(in shard: String, at slot: Slot, _ outcome: Outcome) {
        if case .failed(let failure) = outcome, failure != .deferred { return }
        guard isAnswering else { return }
        notices.append(
            "FLUSHALL or FLUSHDB at slot \(slot): if decree backup --follow has covered it, decree restore --from ITS-DIRECTORY "
                + "--before \(shard):\(slot) --out NEW-DIRECTORY has the keys; otherwise stop one node at once, before it "
                + "compacts its log, and try its directory as --from. Failing that, they may be only in earlier backups")
    }

    /// Removes and returns the queued messages for the node's log.
    func takeNotices() -> [String] { exchange(&notices, with: []) }

    func moveLateOutcomes(to outcomes: inout [AppliedCommand]) {
        if !lateOutcomes.isEmpty { outcomes += exchange(&lateOutcomes, with: []) }
    }
}
