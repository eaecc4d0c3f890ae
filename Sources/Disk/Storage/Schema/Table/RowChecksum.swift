import DecreeHashing
import DecreeRows
import DecreeSQLite
package import DecreeShardState

/// Computes the checksums of the table's rows. Their sum, modulo 2^64, is the table's hash. A sum does not depend on the order of the rows,
/// so a write only has to subtract the row's old checksum and add the new one, and a scan can verify it. The checksums are part of the disk
/// format and must never change.
package enum RowChecksum {
    package static func of(
        id: UInt64, key: [UInt8], value: [UInt8], kind: Int64, createdSlot: UInt64, modifiedSlot: UInt64, expiresAt: UInt64?
    ) -> UInt64 {
        value.withUnsafeBytes {
            of(id: id, key: key, value: $0, kind: kind, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt)
        }
    }

    static func of(
        id: UInt64, key: [UInt8], value: UnsafeRawBufferPointer, kind: Int64, createdSlot: UInt64, modifiedSlot: UInt64,
        expiresAt: UInt64?
    ) -> UInt64 {
        Checksum.of(
            value,
            seed: checksumWithoutValue(
                id: id, key: key, kind: kind, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt))
    }

    /// Returns the checksum of all of a row's columns except its value. It is the seed for the checksum of the value.
    static func checksumWithoutValue(id: UInt64, key: Key, kind: Int64, createdSlot: UInt64, modifiedSlot: UInt64, expiresAt: UInt64?)
        -> UInt64
    {
        var state = Checksum.combine(id, UInt64(bitPattern: kind))
        state = Checksum.combine(state, createdSlot)
        state = Checksum.combine(state, modifiedSlot)
        // Include the expiry time only if there is one, so that other rows keep the checksums that they had before keys could expire.
        if let expiresAt { state = Checksum.combine(state, expiresAt) }
        return Checksum.of(key, seed: state)
    }

    package static func of(_ record: SessionRecord) -> UInt64 {
        var state = Checksum.combine(record.id.rawValue, record.timeToLive)
        state = Checksum.combine(state, record.lastStamp)
        state = Checksum.combine(state, record.answeredBelow)
        return Checksum.of(record.results, seed: state)
    }

    package static func of(_ library: FunctionLibrary) -> UInt64 { Checksum.of(library.bytes) }

    package static func of(_ transfer: KeyTransfer) -> UInt64 { Checksum.of(transfer.bytes) }

    static func of(absentKey key: UInt64, version: UInt64) -> UInt64 { Checksum.combine(Checksum.combine(0, key), version) }

    static func of(deferredCommand id: UInt64, _ bytes: [UInt8]) -> UInt64 { Checksum.combine(Checksum.of(bytes), id) }

    static func of(transactionRecord bytes: [UInt8]) -> UInt64 { Checksum.of(bytes, seed: 2) }

    /// The checksum of the `transaction_floor` row, which holds the number up to which cross-shard transactions are refused as too old. For
    /// 0 the row does not exist, so its checksum is 0.
    static func of(transactionNumberFloor floor: UInt64) -> UInt64 { floor == 0 ? 0 : Checksum.combine(3, floor) }

    /// Returns the hash of the whole table: `rowsHash`, the summed checksums of the keys' rows, plus the checksums of all other replicated
    /// state, such as sessions and function libraries.
    package static func of(_ machine: StateMachine, addedTo rowsHash: UInt64) -> UInt64 {
        let absentKeys = machine.absentKeys.versions.reduce(rowsHash) { $0 &+ of(absentKey: $1.key, version: $1.value) }
        let deferred = machine.deferred.checksums.reduce(absentKeys) { $0 &+ Checksum.combine($1.value, $1.key) }
        let parts = machine.deferred.parts
        let withParts: UInt64 = parts.all.reduce(deferred &+ of(transactionNumberFloor: parts.floor)) {
            $0 &+ of(transactionRecord: $1.bytes)
        }
        let sessions = machine.sessions.records.reduce(withParts) { $0 &+ of($1) }
        let libraries = machine.libraries.all.reduce(sessions) { $0 &+ of($1) }
        return machine.transfers.all.reduce(libraries) { $0 &+ of($1) }
    }

    /// Computes and stores the row checksums of a table from a schema version that had none.
    static func addMissingChecksums(_ connection: borrowing Connection) throws(StorageError) {
        var hash: UInt64 = 0
        let rows = try connection.prepare("SELECT id, key, value, kind, created_slot, modified_slot FROM key_values")
        let update = try connection.prepare("UPDATE key_values SET checksum = ?2 WHERE id = ?1")
        while try rows.step() {
            let checksum = of(
                id: rows.unsigned(0), key: rows.bytes(1), value: rows.bytes(2), kind: rows.integer(3), createdSlot: rows.unsigned(4),
                modifiedSlot: rows.unsigned(5), expiresAt: nil)
            hash &+= checksum
            try update.bind(rows.unsigned(0), at: 1)
            try update.bind(checksum, at: 2)
            try update.run()
        }
        let session = try connection.prepare("UPDATE sessions SET checksum = ?2 WHERE session = ?1")
        for (record, _) in try SessionTable.readUnchecked(connection) { try session.run(with: record.id.rawValue, of(record)) }
        try connection.prepare("UPDATE state SET rows_hash = ?1").run(with: hash)
    }
}
