import DecreePaxos
import DecreeSQLite

/// The ledger's header and position, verified, as startup needs them. Reading them also verifies all entries not known to be chosen.
struct LedgerContents: Sendable {
    let header: LedgerHeader
    let position: LedgerPosition
    let schemaVersion: Int

    var isOnlyMember: Bool { header.configurationHistory.hasSingleMember }

    /// Reads and verifies the ledger. Returns nil if it is new. Throws if it is damaged, or has lost an entry.
    init?(_ connection: borrowing Connection) throws(StorageError) {
        schemaVersion = Int(try connection.integer("PRAGMA user_version") ?? 0)
        guard schemaVersion > 0, let header = try LedgerHeader(connection) else { return nil }
        self.header = header
        let newest = try Self.verifyUndecidedRows(header, connection)
        position = LedgerPosition(bootCount: header.identity.replica.boot.count, header.acceptor, newestSlot: newest)
    }

    /// Returns the first chosen slot after `slot` whose row is compacted, missing or damaged, or nil if the log can be replayed from there.
    func firstGap(after slot: Slot, _ connection: borrowing Connection) throws(StorageError) -> Slot? {
        guard slot >= header.acceptor.compactedUpTo else { return slot.next }
        var expected = slot.next
        try Self.forEachLogRow(after: slot, header, connection) { (found, row) throws(StorageError) in
            guard found == expected, found <= header.acceptor.chosenUpTo, case .intact = row else { return false }
            expected = expected.next
            return true
        }
        return expected <= header.acceptor.chosenUpTo ? expected : nil
    }

    /// Verifies the log rows above `chosenUpTo`, and returns the last slot that has a row, or `chosenUpTo` if there is none.
    private static func verifyUndecidedRows(_ header: LedgerHeader, _ connection: borrowing Connection) throws(StorageError) -> Slot {
        var last = header.acceptor.chosenUpTo
        var mayHaveGaps = !mustHaveContiguousLog(header)
        let path = connection.path
        try forEachLogRow(after: last, header, connection) { (slot, row) throws(StorageError) in
            switch row {
            case .leftoverOfCompactedSlot: break
            case .damaged(let misplaced): throw .undecidedRowDamaged(path, at: max(slot, misplaced ?? slot))
            case .intact(let slotted):
                guard mayHaveGaps || slot == last.next else {
                    throw .ledgerLostData(path, "it has lost what it had synced: its log has slot \(slot), and lacks slot \(last.next)")
                }
                if case .configuration = slotted.entry.content { mayHaveGaps = true }
                last = slot
            }
            return true
        }
        return last
    }

    /// Whether the log must be free of gaps above `chosenUpTo`. That is so if this replica is the group's only member, since it then writes
    /// slots in order, and if no earlier configuration applies to any undecided slot.
    private static func mustHaveContiguousLog(_ header: LedgerHeader) -> Bool {
        let history = header.configurationHistory
        guard history.hasSingleMember, let newest = history.configurations.last else { return false }
        let alpha = history.settings.last?.settings.alpha ?? Settings().alpha
        return newest.slot == .none || newest.slot.advanced(by: alpha) <= header.acceptor.chosenUpTo
    }

    /// Passes the rows after `slot` to `body`, until it returns false.
    private static func forEachLogRow(
        after slot: Slot, _ header: LedgerHeader, _ connection: borrowing Connection,
        _ body: (Slot, ScannedLogRow) throws(StorageError) -> Bool
    ) throws(StorageError) {
        let map = header.segmentMap
        let rows = try connection.prepare(LogRow.selectSQL)
        var goesOn = true
        for segment in map.segments(from: slot.next) where goesOn {
            let start = max(slot.next, map.firstSlot(of: segment))
            try map.scanLogRows(segment, from: start, compactedUpTo: header.acceptor.compactedUpTo, with: rows) {
                (slot, row) throws(StorageError) in
                goesOn = try body(slot, row)
                return goesOn
            }
        }
    }
}
