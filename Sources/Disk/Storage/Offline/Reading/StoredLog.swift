package import DecreePaxos
package import DecreeSQLite

/// Reads a ledger's log for a command-line tool, whether its node runs or not. It verifies each row's checksum, and that the row is stored
/// at the row id that belongs to its slot.
package struct StoredLog: Sendable {
    /// The slots whose rows are missing, or are not what was written.
    package struct Damage {
        /// The damaged slots that are known to be chosen, ascending. A peer or the table may still have their contents.
        package fileprivate(set) var damagedChosenSlots: [ClosedRange<Slot>] = []
        /// The damaged slots that are not known to be chosen. Their rows may have been the only record of what the replica accepted.
        package fileprivate(set) var damagedUndecidedSlots: [ClosedRange<Slot>] = []
    }

    let path: String

    private static let entryBatchBytesMax = 4 << 20

    /// Passes the entries after `first` to `body`, ascending, and throws if any is damaged.
    package func forEachEntryBatch(after first: Slot = .none, _ body: ([SlottedEntry]) throws(StorageError) -> Void) throws(StorageError) {
        let damage = try scanEntriesAndDamage(after: first, body)
        guard let slot = (damage.damagedChosenSlots + damage.damagedUndecidedSlots).first?.lowerBound else { return }
        let advice = StorageError.rescueAdvice(forReplica: FileSystem.parentDirectory(of: path))
        throw StorageError(.damaged, "\(path) lacks slot \(slot), or its row is damaged; ask another node, \(advice)")
    }

    /// Passes the intact entries after `first` to `body`, ascending, and returns the damage found. Each batch of entries is read in a
    /// transaction of its own. `appliedUpTo` is the last slot that the table has applied. A missing row up to there counts as damage, even
    /// if the ledger has not recorded yet that the slot is chosen.
    package func scanEntriesAndDamage(
        after first: Slot = .none, appliedUpTo: Slot = .none, _ body: ([SlottedEntry]) throws(StorageError) -> Void = { _ in }
    ) throws(StorageError) -> Damage {
        var damage = Damage()
        var next: Slot? = first.next
        while let from = next {
            let page = try ReadOnlyAccess.withConnection(path, .ledger) { (connection) throws(StorageError) in
                try self.readEntryBatch(from: from, appliedUpTo: appliedUpTo, connection, &damage)
            }
            guard let page else { throw .ledgerFileMissing(path) }
            try body(page.entries)
            next = page.next
        }
        return damage
    }

    /// Scans the whole log through an open connection to the ledger, and returns the slots whose rows are damaged or missing.
    func damage(in connection: borrowing Connection) throws(StorageError) -> Damage {
        var damage = Damage()
        var next: Slot? = Slot(1)
        while let from = next { next = try readEntryBatch(from: from, appliedUpTo: .none, connection, &damage).next }
        return damage
    }

    /// Reads one batch of entries, and returns it with the slot at which the next batch begins. The mapping from slots to row ids is reread
    /// each time, because a running node compacts its log and reuses the row ids.
    private func readEntryBatch(from: Slot, appliedUpTo: Slot, _ connection: borrowing Connection, _ damage: inout Damage)
        throws(StorageError)
        -> (entries: [SlottedEntry], next: Slot?)
    {
        guard let acceptor = try AcceptorRow.read(connection) else { throw AcceptorRow.missingRowError(path) }
        let map = try LogSegmentMap.read(connection)
        let chosenUpTo = max(acceptor.chosenUpTo, appliedUpTo)
        var expected = max(from, acceptor.compactedUpTo.next)
        var entries: [SlottedEntry] = []
        var byteCount = 0
        let rows = try connection.prepare(LogRow.selectSQL)
        for segment in map.segments(from: expected) where byteCount < Self.entryBatchBytesMax {
            let start = max(expected, map.firstSlot(of: segment))
            try map.scanLogRows(segment, from: start, compactedUpTo: acceptor.compactedUpTo, with: rows) { slot, finding in
                if case .leftoverOfCompactedSlot = finding { return true }
                if expected < slot, expected <= chosenUpTo { damage.damagedChosenSlots.append(expected...min(slot.previous, chosenUpTo)) }
                expected = slot.next
                if case .intact(let row) = finding {
                    entries.append(row)
                    byteCount += row.entry.byteCount
                } else if case .damaged(let misplaced) = finding {
                    let last = max(slot, misplaced ?? slot)
                    if last <= acceptor.chosenUpTo {
                        damage.damagedChosenSlots.append(slot...slot)
                    } else {
                        damage.damagedUndecidedSlots.append(last...last)
                    }
                }
                return byteCount < Self.entryBatchBytesMax
            }
        }
        guard byteCount < Self.entryBatchBytesMax else { return (entries, expected) }
        if expected <= chosenUpTo { damage.damagedChosenSlots.append(expected...chosenUpTo) }
        return (entries, nil)
    }

    /// Passes the consecutive intact entries after `first` to `body`. It reads only `log_rows`, since the ledger's other SQL tables may be
    /// damaged. It need not check row ids, because each row's checksum covers its slot.
    func salvageEntries(after first: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void) throws(StorageError) {
        var page: [SlottedEntry] = []
        do throws(StorageError) {
            try ClosedLedgerFiles(path: path, FileSystem()).pagesOfNewestState().withConnection(path) { (connection) throws(StorageError) in
                let query = "SELECT \(LogRow.columns) FROM log_rows WHERE slot > \(first) ORDER BY slot"
                let rows = try connection.prepare(query)
                var expected = first.next
                var byteCount = 0
                while try rows.step() {
                    guard let row = LogRow.decodeEntry(rows), row.slot == expected else { continue }
                    expected = expected.next
                    page.append(row)
                    byteCount += row.entry.byteCount
                    guard byteCount >= Self.entryBatchBytesMax else { continue }
                    try body(exchange(&page, with: []))
                    byteCount = 0
                }
            }
        } catch {
            guard error.isAboutContents else { throw error }
        }
        try body(page)
    }
}
