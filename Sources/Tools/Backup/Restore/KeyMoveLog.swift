import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// The split and merge steps in one shard's log that depend on a step in the other shard (docs/internals/backups.md, "Going back").
///
/// A step may appear in the log several times, and only applying the log tells which entry took effect. So a step's first entry is taken to
/// depend on the last entry of the step before it.
struct KeyMoveLog {
    private typealias SlotsByAttempt = [UInt64: ClosedRange<UInt64>]

    /// The shard's key transfers before the log's first entry.
    private let initialTransfers: KeyTransfers
    private var handOverSlots: [KeyTransfer.Link: SlotsByAttempt] = [:]
    private var openSlots: [KeyTransfer.Link: SlotsByAttempt] = [:]
    /// For each attempt to move keys, the `sourceSlotCount` in its first `open` entry. That is the slot of the source shard's handover,
    /// plus the source's own `sourceSlotCount` at that slot.
    private var sourceSlotCountsInOpens: [KeyTransfer.Link: [UInt64: UInt64]] = [:]
    /// For each attempt to move keys, the highest `sourceSlotCount` that a handover in this log may have sent to the receiving shard.
    private var sourceSlotCountsSent: [KeyTransfer.Link: [UInt64: UInt64]] = [:]
    /// An upper bound on this shard's `sourceSlotCount` after the entries scanned so far. Refused entries are counted too.
    private var ownSourceSlotCountMax: UInt64
    /// For each transfer, the slot that first deletes the moved rows, and the newest attempt that had been handed over by then.
    private var firstRowDeletions: [KeyTransfer.Link: (slot: UInt64, attempt: UInt64)] = [:]

    init(_ log: BackupLog, before: KeyTransfers) throws(StorageError) {
        self.initialTransfers = before
        ownSourceSlotCountMax = before.sourceSlotCount
        try log.forEachEntryBatch(through: log.lastSlot) { entries in
            for row in entries {
                guard case .command(let bytes) = row.entry.content, SessionCommand.isTransfer(bytes),
                    case .transfer(let command)? = try? SessionCommand(bytes: bytes).mutation
                else { continue }
                recordStep(command, at: row.slot.rawValue)
            }
        }
    }

    private mutating func recordStep(_ command: TransferCommand, at slot: UInt64) {
        let link = command.link
        switch command.step {
        case .handOver(_, let attempt):
            handOverSlots[link, default: [:]][attempt] = (handOverSlots[link]?[attempt]?.lowerBound ?? slot)...slot
            sourceSlotCountsSent[link, default: [:]][attempt] = slot &+ ownSourceSlotCountMax
        case .open(let attempt, _, let sourceSlotCount, _):
            openSlots[link, default: [:]][attempt] = (openSlots[link]?[attempt]?.lowerBound ?? slot)...slot
            sourceSlotCountsInOpens[link, default: [:]][attempt] = sourceSlotCountsInOpens[link]?[attempt] ?? sourceSlotCount
            ownSourceSlotCountMax = max(ownSourceSlotCountMax, sourceSlotCount)
        case .restoreRanges(let transfers): ownSourceSlotCountMax = max(ownSourceSlotCountMax, transfers.sourceSlotCount)
        case .remove: firstRowDeletions[link] = firstRowDeletions[link] ?? (slot, handOverSlots[link]?.keys.max() ?? 0)
        default: break
        }
    }

    /// Returns the slot of the attempt's last handover entry. Nil if this log ends before the handover that sent `sourceSlotCount` to the
    /// receiving shard. Such a log may still have earlier handovers, which were refused because keys were locked.
    private func lastHandOver(_ link: KeyTransfer.Link, attempt: UInt64, reaching sourceSlotCount: UInt64) -> UInt64? {
        sourceSlotCountsSent[link]?[attempt] ?? 0 >= sourceSlotCount ? handOverSlots[link]?[attempt]?.upperBound : nil
    }

    /// Whether the shard has handed over all its keys in a merge.
    var hasMerged: Bool {
        initialTransfers.merge?.stage ?? .copying >= .handedOver
            || firstRowDeletions.keys.contains { if case .mergeInto = $0 { true } else { false } }
    }

    /// Whether the shard has begun, by `slot`, to serve the keys that it receives over `link`. Only the last attempt can have succeeded.
    func servesReceivedKeys(_ link: KeyTransfer.Link, by slot: UInt64) -> Bool {
        initialTransfers[link]?.hasArrived == true || openSlots[link]?.max { $0.key < $1.key }?.value.lowerBound ?? .max <= slot
    }

    /// Returns the dependencies between the split and merge steps in `logs`. Shards without a log are ignored. With `sourcesMayLag`, so is
    /// a source shard whose log ends before its handover.
    static func steps(_ logs: [String: KeyMoveLog], of cluster: ClusterDescription, sourcesMayLag: Bool) -> [MoveDependency] {
        (cluster.shards + cluster.removedShards).flatMap { shard -> [MoveDependency] in
            let source = shard.source.flatMap { cluster.history[$0] }
            let target = cluster.history.target(of: shard)
            let split: [MoveDependency]? = source.map {
                steps(from: ($0.name, .split(to: shard.id.rawValue)), to: (shard.name, .first), logs, sourcesMayLag)
            }
            let merge: [MoveDependency]? = target.map {
                steps(from: (shard.name, .mergeInto($0.id.rawValue)), to: ($0.name, .mergeFrom(shard.id.rawValue)), logs, sourcesMayLag)
            }
            return (split ?? []) + (merge ?? [])
        }
    }

    private static func steps(
        from source: (name: String, link: KeyTransfer.Link), to receiver: (name: String, link: KeyTransfer.Link),
        _ logs: [String: KeyMoveLog],
        _ sourceMayLag: Bool
    ) -> [MoveDependency] {
        guard let giving = logs[source.name], let taking = logs[receiver.name] else { return [] }
        let given = giving.initialTransfers[source.link]
        let openSlots = taking.openSlots[receiver.link] ?? [:]
        var steps: [MoveDependency] = openSlots.compactMap { attempt, slots in
            guard given?.stage ?? .copying < .handedOver, given?.attempt ?? 0 <= attempt,
                given?.attempt != attempt || given?.hasLeft != true
            else { return nil }
            let sourceSlotCount = taking.sourceSlotCountsInOpens[receiver.link]?[attempt] ?? 0
            let handOver = giving.lastHandOver(source.link, attempt: attempt, reaching: sourceSlotCount) ?? .max
            guard handOver != .max || !sourceMayLag else { return nil }
            return MoveDependency(
                own: PreparedSlot(shard: receiver.name, slot: slots.lowerBound), needs: PreparedSlot(shard: source.name, slot: handOver))
        }
        if let removal = giving.firstRowDeletions[source.link], taking.initialTransfers[receiver.link]?.hasArrived != true {
            let open = openSlots.filter { $0.key >= removal.attempt }.values.map(\.upperBound).max() ?? .max
            steps.append(
                MoveDependency(
                    own: PreparedSlot(shard: source.name, slot: removal.slot), needs: PreparedSlot(shard: receiver.name, slot: open)))
        }
        return steps
    }
}
