import DecreeSQLite

/// All that a ledger holds besides its log, checked against its checksums. A start and every tool read it through this type.
struct LedgerHeader: Sendable {
    let identity: Identity
    let acceptor: Acceptor
    let group: GroupRecord
    let segmentMap: SegmentMap

    /// Nil if the ledger is new.
    init?(_ connection: borrowing Connection) throws(StorageError) {
        let identity = try Identity.read(connection)
        let acceptor = try Acceptor.read(connection)
        if identity == nil, acceptor == nil { return nil }
        guard let identity else { throw .ledgerDamaged(connection.path, "it has no identity") }
        guard let acceptor else { throw Acceptor.missing(connection.path) }
        self.identity = identity
        self.acceptor = acceptor
        group = try GroupRecord.read(connection)
        let members = try Members.checksum(connection)
        guard acceptor.membersChecksum == members else { throw Members.damage(connection.path) }
        segmentMap = try SegmentMap.read(connection)
        // A tool reads a file of release 0.1.0 without an upgrade.
        guard try connection.hasTable("starts") else { return }
        _ = try StoredStarts.read(connection)
        _ = try StoredPeers.read(connection)
    }
}
