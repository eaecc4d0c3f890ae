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

    func answerInline(_ query: Query, at point: ReadPoint) -> Outcome? {
        table.answerInline(query, at: readPoint(point, to: horizon.requiredSlot(for: query)))
    }

    func lendString(of key: Key, at point: ReadPoint, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        table.lendString(of: key, at: readPoint(point, to: horizon.requiredSlot(for: CollectionOfOne(key))), to: body)
    }

    private func readPoint(_ point: ReadPoint, to slot: Slot) -> ReadPoint {
        ReadPoint(slot: slot, time: ReadTime(time: max(point.time.time, horizon.time), requiresLoggedExpiry: true))
    }
}
