package import DecreePaxos
import DecreeSQLite
package import DecreeShardState

/// The SQL table `refusals`: the recent log entries whose commands had no effect, because they failed or their condition did not hold. The
/// log records no outcomes, so `decree sql` needs this table to tell which logged commands took effect.
package struct RefusedCommandTable {
    typealias Row = (slot: Slot, refusal: RefusedCommands)

    /// How many of the newest slots keep their record of refused commands. It is twice the number of slots that the log keeps by default.
    private static let retentionSlotCount = 131_072

    /// The records are complete only above this slot. Up to it, a command may have been refused even if no row says so.
    package let refusalsUnknownUpTo: Slot
    private var refusals: [Slot: RefusedCommands]

    /// Creates an empty record in memory, for a tool that replays the log and calls `add` for each entry with refused commands.
    package init() {
        refusalsUnknownUpTo = .none
        refusals = [:]
    }

    package mutating func add(_ refusal: RefusedCommands, at slot: Slot) { refusals[slot] = refusals[slot] ?? refusal }

    init(_ connection: borrowing Connection) throws(StorageError) {
        let unknown = try connection.integer(
            "SELECT max(applied_up_to - \(Self.retentionSlotCount), ifnull((SELECT slot FROM refusals WHERE commands = 'unknown'), 0)) FROM state"
        )
        refusalsUnknownUpTo = Slot(UInt64(clamping: unknown ?? 0))
        let rows = try connection.rows("SELECT slot, commands FROM refusals") { row -> (Slot, RefusedCommands) in
            let text = row.text(1)
            return (Slot(row.unsigned(0)), text == "all" ? .all : .commands(text.split(separator: " ").compactMap { Int($0) }))
        }
        refusals = Dictionary(rows) { $1 }
    }

    package subscript(slot: Slot) -> RefusedCommands? { refusals[slot] }

    static func write(_ rows: [Row], at appliedUpTo: Slot, _ connection: borrowing Connection) throws(StorageError) {
        guard !rows.isEmpty else { return }
        try connection.prepare("DELETE FROM refusals WHERE slot <= ?1 - \(retentionSlotCount)").run(with: appliedUpTo.rawValue)
        let insert = try connection.prepare("INSERT OR IGNORE INTO refusals (slot, commands) VALUES (?1, ?2)")
        for (slot, refusal) in rows {
            switch refusal {
            case .all: try insert.run(with: slot.rawValue, "all")
            case .commands(let positions): try insert.run(with: slot.rawValue, positions.map(String.init).joined(separator: " "))
            }
        }
    }
}
