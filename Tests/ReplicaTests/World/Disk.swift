import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeVirtualWorld

/// Everything that survives a process: the ledger as of its last sync, and the table as of its last checkpoint.
struct Disk {
    var incarnation: Incarnation
    private(set) var promise = Ballot.zero
    private var mayHaveGranted = true
    private(set) var rows: [UInt64: Entry] = [:]
    private(set) var lastRow = Slot.none
    private(set) var chosenUpTo = Slot.none
    private var membership = Membership(stage: .bootstrapping, genesis: [])
    private var configurations: [ChosenConfiguration] = []
    private var settings: [ChosenSettings] = []
    /// A write that was handed over but is not synced yet.
    var inFlight: LedgerWrite?

    /// The table as the process sees it.
    var table = AppliedTable()
    /// The table as it is after a crash.
    private var checkpoint = AppliedTable()

    init(incarnation: Incarnation) { self.incarnation = incarnation }

    mutating func sync() {
        guard let write = inFlight else { return }
        inFlight = nil
        promise = write.promise ?? promise
        mayHaveGranted = write.mayHaveGranted ?? mayHaveGranted
        for row in write.entries {
            rows[row.slot.rawValue] = row.entry
            lastRow = max(lastRow, row.slot)
        }
        chosenUpTo = write.chosenUpTo ?? chosenUpTo
        membership = write.membership ?? membership
        configurations += write.configurations
        settings += write.settings
    }

    mutating func checkpointTable() { checkpoint = table }

    mutating func crash(_ random: inout SeededRandom) {
        if random.isTrue(perMille: 500) { sync() }
        inFlight = nil
        if random.isTrue(perMille: 300) { checkpointTable() }
        table = checkpoint
    }

    /// Brings the table up to date from the ledger, as a real replica does when it opens.
    mutating func recover(node: NodeID, boot: Boot) -> LedgerState {
        while table.appliedUpTo < chosenUpTo, let entry = rows[table.appliedUpTo.next.rawValue] {
            _ = table.apply(SlottedEntry(slot: table.appliedUpTo.next, entry: entry))
        }
        var above: [SlottedEntry] = []
        var slot = chosenUpTo.next
        while slot <= lastRow {
            if let entry = rows[slot.rawValue] { above.append(SlottedEntry(slot: slot, entry: entry)) }
            slot = slot.next
        }
        return LedgerState(
            identity: ReplicaIdentity(node: node, incarnation: incarnation, boot: boot), promise: promise, recordedChosenUpTo: chosenUpTo,
            appliedUpTo: table.appliedUpTo, membership: membership, configurations: configurations, settings: settings, rows: above,
            compactedUpTo: .none,
            stamp: rows[chosenUpTo.rawValue]?.stamp ?? .zero, mayHaveGranted: mayHaveGranted)
    }
}

/// The reference table, and the slot up to which it has applied the log.
struct AppliedTable {
    private(set) var reference = ReferenceTable()
    private(set) var appliedUpTo = Slot.none

    mutating func apply(_ row: SlottedEntry) -> AppliedCommand? {
        precondition(row.slot == appliedUpTo.next, "entries are applied in slot order, without a gap")
        appliedUpTo = row.slot
        guard case .command(let bytes) = row.entry.content, let command = try? SessionCommand(bytes: bytes),
            let outcome = try? reference.apply(command, slot: row.slot.rawValue, stamp: row.entry.stamp.rawValue)
        else { return nil }
        return AppliedCommand(session: command.session, sequence: command.sequence, outcome: outcome)
    }
}
