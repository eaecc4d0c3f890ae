import DecreeCommands
import DecreeLinearizability
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Applies a log to a table in memory, as far as the log is known.
struct LogReplay: Sendable {
    private var table = ReferenceTable()
    private(set) var upTo = Slot.none
    /// The table after every `snapshotInterval` slots.
    private var snapshots = [ReferenceTable()]
    private static let snapshotInterval = 32
    /// The mutations that took effect, in order. Each sequence number of a session appears once.
    private(set) var effective: [SessionCommand] = []
    /// For each mutation's name, the slots in which it took effect.
    private(set) var effects: [String: [Slot]] = [:]
    /// The first violation that `CopyCheck` found.
    private(set) var copyProblem: String?
    private(set) var movedKeys: [MovedKeys] = []

    /// The slot at which the group was restored. All sessions end there.
    private let origin: Slot

    init(origin: Slot = .none) { self.origin = origin }

    mutating func apply(_ entry: Entry) throws {
        upTo = upTo.next
        let transfers = table.machine.transfers
        if let (command, outcome, hasTakenEffect) = try Self.apply(entry, at: upTo, to: &table) {
            copyProblem = copyProblem ?? CopyCheck.problem(command.mutation, outcome, under: transfers).map { "\($0) (slot \(upTo))" }
            if let moved = MovedKeys(after: command.mutation, in: table, before: transfers) { movedKeys.append(moved) }
            if hasTakenEffect {
                effective.append(command)
                if let name = command.mutation.effectName { effects[name, default: []].append(upTo) }
            }
        }
        if upTo == origin { table.forgetSessions() }
        if upTo.rawValue % UInt64(Self.snapshotInterval) == 0 { snapshots.append(table) }
    }

    /// The table after `slot`, which must not be above `upTo`.
    func reference(through slot: Slot, _ entries: [Entry?]) throws -> ReferenceTable {
        if slot == upTo { return table }
        let snapshot = Int(slot.rawValue) / Self.snapshotInterval
        var reference = snapshots[snapshot]
        for index in snapshot * Self.snapshotInterval..<Int(slot.rawValue) {
            if let entry = entries[index] { _ = try Self.apply(entry, at: Slot(UInt64(index + 1)), to: &reference) }
            if index + 1 == origin.rawValue { reference.forgetSessions() }
        }
        return reference
    }

    private static func apply(
        _ entry: Entry, at slot: Slot, to table: inout ReferenceTable
    ) throws -> (SessionCommand, Outcome, hasTakenEffect: Bool)? {
        guard case .command(let bytes) = entry.content else { return nil }
        let command = try SessionCommand(bytes: bytes)
        let wasKept = table.sessions.session(command.session)?.outcomeCache[command.sequence] != nil
        let outcome = try table.apply(command, slot: slot.rawValue, stamp: entry.stamp.rawValue)
        let isKept = table.sessions.session(command.session)?.outcomeCache[command.sequence] != nil
        // The command had no effect if a watched key had changed, or if another shard has the key.
        return (command, outcome, isKept && !wasKept && outcome != .transaction(nil) && outcome != .failed(.keysElsewhere))
    }
}

extension Mutation {
    /// The name by which a client knows the mutation: its value, if it has one, since each value is written only once; otherwise the
    /// operation and its key.
    package var effectName: String? {
        if case .transaction(let transaction) = self, transaction.reply != nil {
            return transaction.commands.lazy.compactMap { if case .mutation(let mutation) = $0 { mutation.effectName } else { nil } }.first
        }
        return switch Command.mutation(self).write?.operation {
        case let write? where write.increments: "increment of " + String(decoding: write.firstKey, as: UTF8.self)
        case let delete as DeleteKeys where delete.keys.count == 1: "delete of " + String(decoding: delete.keys[0], as: UTF8.self)
        case let delete as DeleteIfEqual:
            "delete of \(String(decoding: delete.key, as: UTF8.self)) if \(String(decoding: delete.expected, as: UTF8.self))"
        default: tag
        }
    }
}

extension ClientCall {
    /// The name that `Mutation.effectName` gives the same write; nil for a read.
    package var effectName: String? {
        switch input {
        case .get: nil
        case .increment: "increment of " + key
        case .delete: "delete of " + key
        case .deleteIfEqual(let expected): "delete of \(key) if \(expected)"
        case .set, .setIfAbsent, .setIfEqual, .append: input.tag
        }
    }
}
