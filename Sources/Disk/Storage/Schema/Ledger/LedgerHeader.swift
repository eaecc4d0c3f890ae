import DecreeSQLite

/// Everything that a ledger holds besides its log entries, verified against its checksums. Nodes and tools all read a ledger through this
/// type, so that they make the same checks.
struct LedgerHeader: Sendable {
    let identity: LedgerIdentity
    let acceptor: AcceptorRow
    let configurationHistory: ConfigurationHistory
    let segmentMap: LogSegmentMap

    /// Reads and verifies the header. Returns nil if the ledger is new, with neither an identity nor an acceptor row.
    init?(_ connection: borrowing Connection) throws(StorageError) {
        let identity = try LedgerIdentity.read(connection)
        let acceptor = try AcceptorRow.read(connection)
        if identity == nil, acceptor == nil { return nil }
        guard let identity else { throw .ledgerDamaged(connection.path, "it has no identity") }
        guard let acceptor else { throw AcceptorRow.missingRowError(connection.path) }
        self.identity = identity
        self.acceptor = acceptor
        configurationHistory = try ConfigurationHistory.read(connection)
        let members = try MembershipTables.checksum(connection)
        guard acceptor.membersChecksum == members else { throw MembershipTables.damageError(connection.path) }
        segmentMap = try LogSegmentMap.read(connection)
        // Verify the records of this replica's and its peers' boots too. A file of release 0.1.0, which a tool reads without upgrading it,
        // lacks these SQL tables.
        guard try connection.hasTable("starts") else { return }
        _ = try BootHistoryTable.read(connection)
        _ = try PeerBootTable.read(connection)
    }
}
