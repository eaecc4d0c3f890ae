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
    var hasMetLongRead = false
    /// Outcomes and key changes of deferred commands, which come from a later entry than the command's own.
    private var late: [AppliedCommand] = []
    /// For each write that runs in steps, by its slot: the last key whose keyspace events it has caused. This keeps a later step from
    /// repeating them.
    private var notified: [UInt64: Key] = [:]

    private var notices: [String] = []
    private var parts: [TransactionID: OpenTransaction?] = [:]
    /// Set when the replica has to be sent all open transaction parts instead of the changes, because the table was opened or replaced.
    var owesAllParts: Bool = false
    /// The commands that had no effect since the last batch. The next batch stores them for `decree sql`.
    var refusals: [RefusalTable.Row] = []

    /// Observers that only offline tools set.
    var watch: KeyWatch?
    var onRefusal: ((Slot, RefusedCommands) -> Void)?

    init(node: NodeID) { self.node = node }

    func record(_ event: ApplyEvent, _ rows: inout OverlaidRows) throws {
        switch event {
        case .wrote(let mutation, let slot, let isLast):
            try watch?.wrote(mutation, at: Slot(slot), isLast: isLast, &rows)
            let changes = rows.takeChanges(of: mutation, notified: notified[slot])
            notified[slot] = isLast ? nil : changes?.changes.last?.key ?? notified[slot]
            if let changes { late.append(AppliedCommand(changes)) }
        case .refused(let refusal, let slot):
            refusals.append((Slot(slot), refusal))
            onRefusal?(Slot(slot), refusal)
        case .part(let id, let open): parts[id] = .some(open)
        case .finished(let id, let outcome): late.append(AppliedCommand(id, late: outcome))
        case .read(let read):
            hasMetLongRead = isAnswering
            guard isAnswering, isNeeded(read.command), try !longReads.add(read, over: rows) else { return }
            late.append(AppliedCommand(read.command.id, late: try read.outcome(from: rows)))
        }
    }

    /// Whether this replica has to compute the answer to a long read in the log. A node with a table answers its own reads. A read from a
    /// node without one is recognized by its lower limit on the answer: the leader answers it, and this replica may be the leader.
    private func isNeeded(_ read: SessionCommand) -> Bool {
        read.session.node == node.rawValue || read.answerBytesMax ?? 0 < Outcome.bytesMax + Outcome.excessBytes
    }

    func takePartChanges(all: @autoclosure () -> [OpenTransaction]) -> PartChanges? {
        guard owesAllParts || !parts.isEmpty else { return nil }
        let changed: [TransactionID: OpenTransaction?] = exchange(&parts, with: [:])
        return exchange(&owesAllParts, with: false) ? PartChanges(all: all()) : PartChanges(changed)
    }

    /// Queues a log message with the slot of a `FLUSHALL` or `FLUSHDB`, which an operator needs to restore the keys. It urges haste: a
    /// node's own directory can't be restored to that slot once its log is compacted beyond its snapshots.
    func noteFlush(in shard: String, at slot: Slot, _ outcome: Outcome) {
        if case .failed(let failure) = outcome, failure != .deferred { return }
        guard isAnswering else { return }
        notices.append(
            "FLUSHALL or FLUSHDB at slot \(slot): if decree backup --follow has covered it, decree restore --from ITS-DIRECTORY "
                + "--before \(shard):\(slot) --out NEW-DIRECTORY has the keys; otherwise stop one node at once, before it "
                + "compacts its log, and try its directory as --from. Failing that, they may be only in earlier backups")
    }

    /// Removes and returns the queued messages for the node's log.
    func takeNotices() -> [String] { exchange(&notices, with: []) }

    func moveLate(to outcomes: inout [AppliedCommand]) { if !late.isEmpty { outcomes += exchange(&late, with: []) } }
}
