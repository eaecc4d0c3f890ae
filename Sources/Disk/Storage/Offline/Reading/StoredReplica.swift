package import DecreePaxos
package import DecreeSQLite

/// A read-only view of a replica's files for the command-line tools, whether its node runs or not. It verifies what it reads.
package struct StoredReplica: Sendable {
    package let directory: String
    /// The highest slot in the log. If compaction has removed all entries, the last compacted slot.
    package let lastLogSlot: Slot
    /// The members of the group's initial configuration, as this replica's ledger has recorded them. Empty until it has.
    package let recordedBootstrapMembers: [Configuration.Member]
    private let header: LedgerHeader

    /// Reads the header of the ledger in a replica's directory (`DIR/shard`).
    package init(directory: String) throws(StorageError) {
        let path = ReplicaDirectory.ledgerPath(directory)
        let found = try ReadOnlyAccess.withConnection(path, .ledger) { (connection) throws(StorageError) in
            try StoredReplica(connection, in: directory)
        }
        guard let found, let found else { throw .ledgerFileMissing(path) }
        self = found
    }

    /// Like `init(directory:)`, for a stopped node. It also throws if the files show that the ledger has lost something that it had synced.
    package init(stopped directory: String) throws(StorageError) {
        try self.init(directory: directory)
        let source = try ClosedLedgerFiles(path: ledgerPath, FileSystem())
        guard let contents = try source.verifiedContents() else { throw .ledgerFileMissing(ledgerPath) }
        guard !source.usesWALLink else {
            let advice = StorageError.rescueAdvice(forReplica: directory)
            throw .damaged(ledgerPath, "its -wal is missing or cut short; start the node, which puts it back. Otherwise \(advice)")
        }
        let planner = StartupPlanner(
            directory: directory, owner: nil, environment: .onRealFileSystem(), scratchDirectory: directory, readsAllRows: false)
        _ = try TableStartupPlanner(startupPlanner: planner, ledger: contents).makeTableExaminer()
    }

    private init?(_ connection: borrowing Connection, in directory: String) throws(StorageError) {
        guard let header = try LedgerHeader(connection) else { return nil }
        self.directory = directory
        self.header = header
        lastLogSlot = max(try header.segmentMap.newestSlot(connection), header.acceptor.compactedUpTo)
        // Take the initial members from the configuration at slot 0. A member that joined later got that configuration with its snapshot.
        // Fall back on the SQL table `genesis`, which has rows only on a founding member.
        let genesis = try MembershipTables.readFoundingMembers(connection)
        recordedBootstrapMembers = header.configurationHistory.configurations.first { $0.slot == .none }?.configuration.members ?? genesis
    }

    package var owner: ReplicaOwner { header.identity.owner }
    package var identity: ReplicaIdentity { header.identity.replica }
    package var promise: Ballot { header.acceptor.promise }
    package var membershipStage: Stage { header.acceptor.bootstrapStage }
    package var chosenUpTo: Slot { header.acceptor.chosenUpTo }
    package var compactedUpTo: Slot { header.acceptor.compactedUpTo }
    package var configurations: [ChosenConfiguration] { header.configurationHistory.configurations }
    package var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }
    package var tablePath: String { ReplicaDirectory.tablePath(directory, generation: header.acceptor.tableGeneration) }
    /// Whether the ledger has a write-ahead log. If not, no node uses it, and it can be read as immutable.
    package var ledgerHasWAL: Bool { ReadOnlyAccess.hasWAL(ledgerPath) }
    package var log: StoredLog { StoredLog(path: ledgerPath) }

    /// Whether the replica has yet to finish bootstrap: it has not contacted its group, or waits for the other founding members.
    package var awaitsBootstrap: Bool { membershipStage == .bootstrapping || membershipStage == .ready }
    /// Whether the replica holds a copy of its shard's keys. A witness does not, nor does a replica that has never been part of its group.
    package var holdsShardData: Bool { hasJoinedGroup && !identity.incarnation.isWitness }
    /// The members that founded the group, or none if this replica has never joined a group. They identify the group, since a restore or a
    /// recovery founds a new one with other member ids.
    package var bootstrapMembersIfJoined: [Configuration.Member] { hasJoinedGroup ? recordedBootstrapMembers : [] }
    /// Whether the replica is one of the group's founding members, and still votes.
    package var isVotingBootstrapMember: Bool { bootstrapMembersIfJoined.contains { $0.memberID == voterID } }
    var isOnlyMember: Bool { header.configurationHistory.hasSingleMember }
    private var hasJoinedGroup: Bool { membershipStage == .bootstrapped || chosenUpTo > .none }
    /// The member id under which the replica votes, or nil if it does not vote. For example, a replica whose directory was restored from an
    /// old copy does not vote, since it has forgotten what it accepted.
    private var voterID: MemberID? { membershipStage == .bootstrapped ? identity.memberID : nil }

    /// Returns the replica's table. Throws if it belongs to another ledger, or if the log has compacted entries that the table lacks.
    package func table() throws(StorageError) -> StoredTable {
        let table = try StoredTable(path: tablePath)
        let expected = TableState(owner: owner, incarnation: identity.incarnation, fileGeneration: header.acceptor.tableGeneration)
        try table.state.checkMatches(expected, path: tablePath)
        guard table.appliedUpTo >= compactedUpTo else {
            throw .damaged(tablePath, "it stands at slot \(table.appliedUpTo), and the log begins behind slot \(compactedUpTo)")
        }
        return table
    }

    /// Returns the nodes' names that the ledger has recorded. They have no checksum, so they are only for display.
    package func nodeNames() throws(StorageError) -> [NodeID: String] {
        let rows = try ReadOnlyAccess.withConnection(ledgerPath, .ledger) { (connection) throws(StorageError) -> [(NodeID, String)] in
            guard try connection.hasTable("nodes") else { return [] }
            return try connection.rows("SELECT node_id, name FROM nodes") {
                (NodeID(rawValue: UInt16(clamping: $0.integer(0))), $0.text(1))
            }
        }
        return Dictionary(rows ?? []) { $1 }
    }

    /// Whether this replica and the `others` together intersect every quorum that may have chosen a slot after `chosenUpTo`. If so, their
    /// logs hold every chosen entry. A configuration that any of these replicas has only accepted is considered too, since it may have been
    /// chosen without their knowledge.
    package func intersectsEveryQuorum(with others: [StoredReplica]) throws(StorageError) -> Bool {
        let alpha = UInt64(header.configurationHistory.settings.last?.settings.alpha ?? Settings().alpha)
        let governing = configurations.lastIndex { $0.slot.rawValue &+ alpha <= chosenUpTo.rawValue &+ 1 }
        var open = configurations.dropFirst(governing ?? 0).map(\.configuration)
        var voters: Set<MemberID> = []
        for replica in [self] + others {
            let damage = try replica.log.scanEntriesAndDamage(after: chosenUpTo) { rows in
                for case .configuration(let next) in rows.map(\.entry.content) { open.append(next) }
            }
            if damage.damagedChosenSlots.isEmpty, damage.damagedUndecidedSlots.isEmpty, let voter = replica.voterID { voters.insert(voter) }
        }
        return !open.isEmpty && open.allSatisfy { $0.voterCount - voters.count(where: $0.isVoter) < $0.quorum }
    }

    /// Copies the ledger into `folder`, laid out as a replica's directory, so that a restore can go back to an earlier slot. If the log is
    /// compacted, the snapshots and the table are copied too. The node may be running.
    package func copyFilesForRestore(to folder: String) throws(StorageError) {
        try FileSystem().makeDirectory(ReplicaDirectory.snapshotsPath(folder))
        let tables = compactedUpTo == .none ? [] : Self.snapshots(in: directory).map(\.path) + [tablePath]
        // Copy the ledger last, so that the copied log reaches at least as far as the copied tables.
        for path in tables + [ledgerPath] where try FileLookup.exists(path) {
            let connection = try Database.connect(path, .readOnly, busyTimeout: Int32(Database.readBusyTimeoutMilliseconds), vfs: nil)
            try connection.prepare("VACUUM INTO ?1").run(with: folder + path.dropFirst(directory.count))
        }
        // Add an empty `-wal`. The copy has all commits, but without that file it would look like a ledger that has lost some.
        try FileSystem().write([], to: ReplicaDirectory.ledgerPath(folder) + "-wal", at: 0)
    }

    /// The snapshot files in a replica's directory, ascending by slot.
    package static func snapshots(in directory: String) -> [(slot: Slot, path: String)] {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        let names = (try? FileSystem().names(in: folder)) ?? []
        let slots = names.compactMap { $0.hasSuffix(".sqlite") ? UInt64($0.dropLast(".sqlite".count)) : nil }
        return slots.sorted().map { (Slot($0), "\(folder)/\($0).sqlite") }
    }
}
