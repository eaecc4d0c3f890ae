import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// Turns what happens to deferred commands within an entry into `AppliedCommand`s. Confined to the table's thread.
final class ApplyRecorder {
    private let node: NodeID
    let longReads = LongReadViews()
    /// False while the log is replayed: those commands have no clients.
    var isAnswering: Bool = false
    var hasMetLongRead = false
    private var late: [AppliedCommand] = []
    /// For each running write, by its slot: the last key whose events it has caused. They come only once.
    private var notified: [UInt64: Key] = [:]

    private var notices: [String] = []
    private var parts: [TransactionID: OpenTransaction?] = [:]
    /// The replica knows nothing of the parts that this table has begun with.
    var owesAllParts: Bool = false
    /// The refusals that no batch has taken yet.
    var refusals: [RefusalTable.Row] = []

    /// Only tools set these two.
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

    /// A node with a table answers its own reads. The leader has given those of any other node a lower limit, and may be this one.
    private func isNeeded(_ read: SessionCommand) -> Bool {
        read.session.node == node.rawValue || read.answerBytesMax ?? 0 < Outcome.bytesMax + Outcome.excessBytes
    }

    func takePartChanges(all: @autoclosure () -> [OpenTransaction]) -> PartChanges? {
        guard owesAllParts || !parts.isEmpty else { return nil }
        let changed: [TransactionID: OpenTransaction?] = exchange(&parts, with: [:])
        return exchange(&owesAllParts, with: false) ? PartChanges(all: all()) : PartChanges(changed)
    }

    /// An operator who wants the keys back needs the slot. A node alone can't go back once its log is compacted beyond its snapshots.
    func noteFlush(in shard: String, at slot: Slot, _ outcome: Outcome) {
        if case .failed(let failure) = outcome, failure != .deferred { return }
        guard isAnswering else { return }
        notices.append(
            "FLUSHALL or FLUSHDB at slot \(slot): if decree backup --follow has covered it, decree restore --from ITS-DIRECTORY "
                + "--before \(shard):\(slot) --out NEW-DIRECTORY has the keys; otherwise stop one node at once, before it "
                + "compacts its log, and try its directory as --from. Failing that, they may be only in earlier backups")
    }

    /// Lines for the node's log.
    func takeNotices() -> [String] { exchange(&notices, with: []) }

    func moveLate(to outcomes: inout [AppliedCommand]) { if !late.isEmpty { outcomes += exchange(&late, with: []) } }
}
