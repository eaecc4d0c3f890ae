import DecreeSQLite

/// All that a ledger holds besides its log, checked against its checksums. A start and every tool read it through this type.
struct LedgerHeader: Sendable {
    let identity: Identity
    let acceptor: Acceptor
    let group: GroupRecord
    let segmentMap: SegmentMap

    /// Nil if the ledger is new.
    init?(_ connection: borrowing Connection, _ path: String) throws(StorageError) {
        let identity = try Identity.read(connection, path)
        let acceptor = try Acceptor.read(connection, path)
        if identity == nil, acceptor == nil { return nil }
        guard let identity else { throw .ledgerDamaged(path, "it has no identity") }
        guard let acceptor else { throw Acceptor.missing(path) }
        self.identity = identity
        self.acceptor = acceptor
        group = try GroupRecord.read(connection, path)
        let members = try stored(path) { () throws(SQLiteError) in try Members.checksum(connection) }
        guard acceptor.membersChecksum == members else { throw Members.damage(path) }
        segmentMap = try SegmentMap.read(connection, path)
        // A tool reads a file of release 0.1.0 without an upgrade.
        guard try stored(path, { () throws(SQLiteError) in try connection.hasTable("starts") }) else { return }
        _ = try StoredStarts.read(connection, path)
        _ = try StoredPeers.read(connection, path)
    }
}
