import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Wraps a table for reads that an event loop answers directly. It declines such a read until the table has applied each write to the
/// read's keys that another replica may already have shown to a client (see `PossiblyChosenWrites`).
final class HorizonGuardedTable: InlineTable {
    private let table: any InlineTable
    private let horizon: ReadHorizon

    init(_ table: any InlineTable, below horizon: ReadHorizon) {
        self.table = table
        self.horizon = horizon
    }

    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        table.answerInline(query, at: tightenedRequirements(point, awaiting: horizon.slotToAwait(for: query)))
    }

    func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        table.withStringValue(of: key, at: tightenedRequirements(point, awaiting: horizon.slotToAwait(for: CollectionOfOne(key))), to: body)
    }

    private func tightenedRequirements(_ point: InlineReadRequirements, awaiting slot: Slot) -> InlineReadRequirements {
        InlineReadRequirements(
            requiredAppliedSlot: slot,
            readTime: ReadTime(
                groupClockMilliseconds: max(point.readTime.groupClockMilliseconds, horizon.latestEntryTimeMilliseconds),
                failsOnUnloggedExpiry: true))
    }
}
