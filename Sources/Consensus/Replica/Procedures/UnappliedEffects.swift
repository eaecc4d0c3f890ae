import Rows
import ShardState

/// The effects of procedures that this leader has proposed, and that its table has not applied yet.
struct UnappliedEffects {
    /// The rows that the table lacks, each with its last writer.
    private var rows: [[UInt8]: (row: FoundRow?, by: CommandID)] = [:]
    private var commands: [CommandID: (named: [[UInt8]], written: [[UInt8]])] = [:]
    /// The procedure that has deleted all keys. `rows` does not say what it leaves.
    private var clearing: CommandID?

    var isEmpty: Bool { commands.isEmpty }
    var hasWrites: Bool { !rows.isEmpty || deletesAll }
    var deletesAll: Bool { clearing != nil }

    func contains(_ id: CommandID) -> Bool { commands[id] != nil }

    /// Nil if the table has the key's newest row, and `.some(nil)` for a key that is deleted.
    subscript(key: [UInt8]) -> FoundRow?? { rows[key].map(\.row) }

    /// The elements of such a collection can be read only once the table has them.
    func hasCollection(_ key: [UInt8]) -> Bool { rows[key]?.row?.content.kind != nil }

    /// `keys` are those that the procedure names.
    mutating func add(_ result: ProcedureResult, of id: CommandID, naming keys: [[UInt8]]) {
        commands[id] = (keys, result.written.map(\.key))
        if result.deletesAll { clearing = id }
        for (key, row) in result.written { rows[key] = (row, id) }
    }

    /// Returns the keys that the procedure names; nil for another command.
    mutating func remove(_ id: CommandID) -> [[UInt8]]? {
        guard let command = commands.removeValue(forKey: id) else { return nil }
        for key in command.written where rows[key]?.by == id { rows[key] = nil }
        if clearing == id { clearing = nil }
        return command.named
    }
}
