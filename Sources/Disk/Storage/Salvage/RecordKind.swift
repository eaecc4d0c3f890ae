import DecreeRows
import DecreeShardState

/// Which SQL table or index a raw record belongs to, judged by its column types and its checksum. The page that holds the record is no
/// reliable guide, since the schema may be lost or the page written to the wrong offset.
enum RecordKind: Equatable {
    case keyRow, damagedKeyRow, keyIndexEntry, collectionElement, longValue, stateRow, migrationRow, aclUsersRow
    case auxiliaryTableRow(AuxiliaryTable)

    /// Classifies a record. Returns nil if a salvage does not need it, or if it is damaged. Only a damaged row of `key_values` is still
    /// classified, as `damagedKeyRow`, so that its key can be reported as lost.
    init?(_ record: RawRecord) {
        switch (record.rowID != nil, record.columnTypeLetters) {
        case (true, "nbbiiini"), (true, "nbbiiiii"):
            self = record.computedKeyRowChecksum == record.unsignedInteger(7) ? .keyRow : .damagedKeyRow
        case (false, "bi") where !record.isText(0): self = .keyIndexEntry
        case (false, "ibbi"), (false, "ibbin"):
            guard Element.checksum(record.bytes(1), record.bytes(2)) == record.unsignedInteger(3) else { return nil }
            self = .collectionElement
        // This element's value is in `long_values`, so its checksum can be verified only after both rows have been copied.
        case (false, "ibbii"): self = .collectionElement
        case (true, "nb") where !record.isText(1): self = .longValue
        case (true, let shape) where shape.hasPrefix("nbbibibiiiiii"): self = .stateRow
        case (true, "nbbbb"): self = .migrationRow
        case (true, "b"): self = .aclUsersRow
        case (true, _):
            guard let row = AuxiliaryTable.allCases.first(where: { $0.isIntactRow(record) }) else { return nil }
            self = .auxiliaryTableRow(row)
        case (false, _): return nil
        }
    }
}

/// The state machine's SQL tables other than those of keys and elements. Each raw value is a table's name.
enum AuxiliaryTable: String, CaseIterable {
    case session = "sessions"
    case functionLibrary = "function_libraries"
    case keyTransfer = "key_transfers"
    case watchedAbsentKey = "absent_keys"
    case deferred
    case transactionParticipant = "transaction_parts"
    case transactionRejectionFloor = "transaction_floor"

    /// The warning that the operator gets if this table is damaged.
    var damageWarning: String {
        switch self {
        case .session: "its sessions may be damaged, so the writes that only the log has MAY BE LOST"
        case .functionLibrary: "its function libraries MAY BE LOST OR OUTDATED: load them again"
        case .keyTransfer: "its record of splits and merges may be damaged, so keys that were moving MAY BE OUTDATED"
        case .watchedAbsentKey: "its watched keys may be damaged, so the transactions with WATCH that only the log has MAY BE WRONG"
        case .deferred: "its record of long commands may be damaged, so one that was running MAY BE HALF DONE"
        case .transactionParticipant: "its open transactions across shards MAY BE LOST"
        case .transactionRejectionFloor:
            "its record of past transactions across shards may be damaged, so those that only the log has MAY BE WRONG"
        }
    }

    fileprivate func isIntactRow(_ row: RawRecord) -> Bool {
        switch self {
        case .session:
            let session = SessionRecord(
                id: SessionID(rawValue: row.unsignedRowID), timeToLive: row.unsignedInteger(1), lastStamp: row.unsignedInteger(2),
                answeredBelow: row.unsignedInteger(3),
                results: row.bytes(4))
            return row.columnTypeLetters == "niiibi" && RowChecksum.of(session) == row.unsignedInteger(5)
        case .functionLibrary:
            guard row.columnTypeLetters == "bbbi", let functions = try? FunctionLibrary(bytes: row.bytes(2)).functions else { return false }
            return RowChecksum.of(FunctionLibrary(name: row.bytes(0), source: row.bytes(1), functions: functions)) == row.unsignedInteger(3)
        case .keyTransfer: return Self.decodeKeyTransfer(row).map { RowChecksum.of($0) } == row.unsignedInteger(6)
        case .watchedAbsentKey:
            return row.columnTypeLetters == "nii"
                && RowChecksum.of(absentKey: row.unsignedRowID, version: row.unsignedInteger(1)) == row.unsignedInteger(2)
        case .deferred:
            return row.columnTypeLetters == "nib"
                && RowChecksum.of(deferredCommand: row.unsignedRowID, row.bytes(2)) == row.unsignedInteger(1)
        case .transactionParticipant:
            return row.columnTypeLetters == "bbiibib" && RowChecksum.of(transactionRecord: row.bytes(6)) == row.unsignedInteger(5)
        case .transactionRejectionFloor:
            return row.columnTypeLetters == "nii" && row.unsignedRowID == 1
                && RowChecksum.of(transactionNumberFloor: row.unsignedInteger(1)) == row.unsignedInteger(2)
        }
    }

    private static func decodeKeyTransfer(_ row: RawRecord) -> KeyTransfer? {
        guard ["nbniiii", "nbbiiii"].contains(row.columnTypeLetters.prefix(7)), row.columns.count <= 8,
            let stage = KeyTransfer.Stage(rawValue: UInt8(clamping: row.integer(3))),
            let link = KeyTransfer.Link(number: Int64(bitPattern: row.unsignedRowID)),
            let copy = row.isNull(7) ? KeyTransfer.CopyCounts() : try? KeyTransfer.CopyCounts(bytes: row.bytes(7))
        else { return nil }
        let keys = KeyBounds(lower: row.bytes(1), upper: row.isNull(2) ? nil : row.bytes(2))
        return KeyTransfer(
            link, keys: keys, attempt: row.unsignedInteger(4), stage: stage, sourceSlotCount: row.unsignedInteger(5), copy: copy)
    }
}

extension RawRecord {
    /// The checksum that a row of `key_values` should have.
    var computedKeyRowChecksum: UInt64 {
        RowChecksum.of(
            id: unsignedRowID, key: bytes(1), value: bytes(2), kind: integer(3), createdSlot: unsignedInteger(4),
            modifiedSlot: unsignedInteger(5),
            expiresAt: isNull(6) ? nil : unsignedInteger(6))
    }

    /// For a row of `key_values`, the slot that last wrote it. It is 0 if that write happened in another shard, before the key moved here.
    var keyModifiedSlot: UInt64 { unsignedInteger(5) < 1 << 62 ? unsignedInteger(5) : 0 }
}
