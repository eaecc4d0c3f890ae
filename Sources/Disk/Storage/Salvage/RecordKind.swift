import DecreeRows
import DecreeShardState

/// Which SQL table or index a raw record belongs to, judged by its column types and its checksum. The page that holds the record is no
/// reliable guide, since the schema may be lost or the page written to the wrong offset.
enum RecordKind: Equatable {
    case key, damagedKey, indexEntry, element, longValue, state, migration, users
    case machine(MachineRowKind)

    /// Classifies a record. Returns nil if a salvage does not need it, or if it is damaged. Only a damaged row of `key_values` is still
    /// classified, as `damagedKeyRow`, so that its key can be reported as lost.
    init?(_ record: RawRecord) {
        switch (record.rowID != nil, record.typeSignature) {
        case (true, "nbbiiini"), (true, "nbbiiiii"): self = record.computedKeyChecksum == record.unsigned(7) ? .key : .damagedKey
        case (false, "bi") where !record.isText(0): self = .indexEntry
        case (false, "ibbi"), (false, "ibbin"):
            guard Element.checksum(record.bytes(1), record.bytes(2)) == record.unsigned(3) else { return nil }
            self = .element
        // This element's value is in `long_values`, so its checksum can be verified only after both rows have been copied.
        case (false, "ibbii"): self = .element
        case (true, "nb") where !record.isText(1): self = .longValue
        case (true, let shape) where shape.hasPrefix("nbbibibiiiiii"): self = .state
        case (true, "nbbbb"): self = .migration
        case (true, "b"): self = .users
        case (true, _):
            guard let row = MachineRowKind.allCases.first(where: { $0.matches(record) }) else { return nil }
            self = .machine(row)
        case (false, _): return nil
        }
    }
}

/// The state machine's SQL tables other than those of keys and elements. Each raw value is a table's name.
enum MachineRowKind: String, CaseIterable {
    case session = "sessions"
    case library = "function_libraries"
    case transfer = "key_transfers"
    case absentKey = "absent_keys"
    case deferred
    case transactionPart = "transaction_parts"
    case transactionFloor = "transaction_floor"

    /// The warning that the operator gets if this table is damaged.
    var damageWarning: String {
        switch self {
        case .session: "its sessions may be damaged, so the writes that only the log has MAY BE LOST"
        case .library: "its function libraries MAY BE LOST OR OUTDATED: load them again"
        case .transfer: "its record of splits and merges may be damaged, so keys that were moving MAY BE OUTDATED"
        case .absentKey: "its watched keys may be damaged, so the transactions with WATCH that only the log has MAY BE WRONG"
        case .deferred: "its record of long commands may be damaged, so one that was running MAY BE HALF DONE"
        case .transactionPart: "its open transactions across shards MAY BE LOST"
        case .transactionFloor: "its record of past transactions across shards may be damaged, so those that only the log has MAY BE WRONG"
        }
    }

    fileprivate func matches(_ row: RawRecord) -> Bool {
        switch self {
        case .session:
            let session = SessionRecord(
                id: SessionID(rawValue: row.unsignedRowID), timeToLive: row.unsigned(1), lastStamp: row.unsigned(2),
                answeredBelow: row.unsigned(3),
                results: row.bytes(4))
            return row.typeSignature == "niiibi" && RowChecksum.of(session) == row.unsigned(5)
        case .library:
            guard row.typeSignature == "bbbi", let functions = try? FunctionLibrary(bytes: row.bytes(2)).functions else { return false }
            return RowChecksum.of(FunctionLibrary(name: row.bytes(0), source: row.bytes(1), functions: functions)) == row.unsigned(3)
        case .transfer: return Self.decodeTransfer(row).map { RowChecksum.of($0) } == row.unsigned(6)
        case .absentKey:
            return row.typeSignature == "nii" && RowChecksum.of(absentKey: row.unsignedRowID, version: row.unsigned(1)) == row.unsigned(2)
        case .deferred: return row.typeSignature == "nib" && RowChecksum.of(deferred: row.unsignedRowID, row.bytes(2)) == row.unsigned(1)
        case .transactionPart: return row.typeSignature == "bbiibib" && RowChecksum.of(part: row.bytes(6)) == row.unsigned(5)
        case .transactionFloor:
            return row.typeSignature == "nii" && row.unsignedRowID == 1 && RowChecksum.of(floor: row.unsigned(1)) == row.unsigned(2)
        }
    }

    private static func decodeTransfer(_ row: RawRecord) -> KeyTransfer? {
        guard ["nbniiii", "nbbiiii"].contains(row.typeSignature.prefix(7)), row.columns.count <= 8,
            let stage = KeyTransfer.Stage(rawValue: UInt8(clamping: row.integer(3))),
            let link = KeyTransfer.Link(number: Int64(bitPattern: row.unsignedRowID)),
            let copy = row.isNull(7) ? KeyTransfer.Copy() : try? KeyTransfer.Copy(bytes: row.bytes(7))
        else { return nil }
        let keys = KeyBounds(lower: row.bytes(1), upper: row.isNull(2) ? nil : row.bytes(2))
        return KeyTransfer(link, keys: keys, attempt: row.unsigned(4), stage: stage, slotsBefore: row.unsigned(5), copy: copy)
    }
}

extension RawRecord {
    /// The checksum that a row of `key_values` should have.
    var computedKeyChecksum: UInt64 {
        RowChecksum.of(
            id: unsignedRowID, key: bytes(1), value: bytes(2), kind: integer(3), createdSlot: unsigned(4), modifiedSlot: unsigned(5),
            expiresAt: isNull(6) ? nil : unsigned(6))
    }

    /// For a row of `key_values`, the slot that last wrote it. It is 0 if that write happened in another shard, before the key moved here.
    var modifiedSlot: UInt64 { unsigned(5) < 1 << 62 ? unsigned(5) : 0 }
}
