import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Wraps a table so that it refuses an inline read until it has applied the open writes of that read's keys (see `OpenWrites`).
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
