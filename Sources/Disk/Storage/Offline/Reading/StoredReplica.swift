package import DecreePaxos
package import DecreeSQLite

/// A replica's files as every tool reads them, whether its node runs or not. It checks what it reads, and writes nothing there.
package struct StoredReplica: Sendable {
    package let directory: String
    /// The newest slot that the log has, or has compacted.
    package let lastSlot: Slot
    /// The members that bootstrap the group, once this replica has stored them.
    package let firstMembers: [Configuration.Member]
    private let header: LedgerHeader

    /// `directory` is the replica's (`DIR/shard`).
    package init(directory: String) throws(StorageError) {
        let path = ReplicaDirectory.ledgerPath(directory)
        let found = try Reading.file(path, .ledger) { (connection) throws(StorageError) in try StoredReplica(connection, in: directory) }
        guard let found, let found else { throw .lostLedger(path) }
        self = found
    }

    /// Also throws if the ledger has lost something that it had synced, as far as the files of a stopped node show that.
    package init(stopped directory: String) throws(StorageError) {
        let path = ReplicaDirectory.ledgerPath(directory)
        try ReplicaDirectory.check(Reading.writeAheadLog(of: path), ofLedger: path, FileSystem())
        try self.init(directory: directory)
        try log.forEachPage(after: chosenUpTo) { _ in }
        try checkIsNotOlder()
    }

    private init?(_ connection: borrowing Connection, in directory: String) throws(StorageError) {
        guard let header = try LedgerHeader(connection) else { return nil }
        self.directory = directory
        self.header = header
        lastSlot = max(try header.segmentMap.newestSlot(connection), header.acceptor.compactedUpTo)
        // Only a first member has the table `genesis`. A later one has got the first configuration with its snapshot.
        let genesis = try Members.genesis(connection)
        firstMembers = header.group.configurations.first { $0.slot == .none }?.configuration.members ?? genesis
    }

    package var owner: ReplicaOwner { header.identity.owner }
    package var identity: ReplicaIdentity { header.identity.replica }
    package var promise: Ballot { header.acceptor.promise }
    package var stage: Stage { header.acceptor.stage }
    package var chosenUpTo: Slot { header.acceptor.chosenUpTo }
    package var compactedUpTo: Slot { header.acceptor.compactedUpTo }
    package var configurations: [ChosenConfiguration] { header.group.configurations }
    package var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }
    package var tablePath: String { ReplicaDirectory.tablePath(directory, generation: header.acceptor.tableGeneration) }
    /// If false, no node uses the ledger, and it can be read as immutable.
    package var hasWAL: Bool { Reading.hasLog(ledgerPath) }
    package var log: StoredLog { StoredLog(path: ledgerPath) }

    /// Whether the replica waits for the other first members, or has not met its group.
    package var isUnborn: Bool { stage == .bootstrapping || stage == .ready }
    /// False for a witness, and for a replica that has never been part of its group.
    package var hasKeys: Bool { hasJoined && !identity.incarnation.isWitness }
    /// Identifies the group: a restore or a recovery makes another one. Empty if the replica has never been part of any.
    package var genesis: [Configuration.Member] { hasJoined ? firstMembers : [] }
    /// Whether the replica has bootstrapped its group, and still votes.
    package var isFirstMember: Bool { genesis.contains { $0.memberID == voter } }
    var isAlone: Bool { header.group.isAlone }
    private var hasJoined: Bool { stage == .bootstrapped || chosenUpTo > .none }
    /// Nil if the replica does not vote. An older copy, for example, has forgotten what it accepted.
    private var voter: MemberID? { stage == .bootstrapped ? identity.memberID : nil }

    /// Throws unless the table is this ledger's own, and the log continues it.
    package func table() throws(StorageError) -> StoredTable {
        let table = try StoredTable(path: tablePath)
        let expected = TableState(owner: owner, incarnation: identity.incarnation, generation: header.acceptor.tableGeneration)
        try table.state.check(isOf: expected, path: tablePath)
        guard table.appliedUpTo >= compactedUpTo else {
            throw .damaged(tablePath, "it stands at slot \(table.appliedUpTo), and the log begins behind slot \(compactedUpTo)")
        }
        return table
    }

    /// Throws if a table has applied more than the log has. An older copy of the ledger may name a table that has been replaced since.
    func checkIsNotOlder() throws(StorageError) {
        let newest = try TableFiles(directory, FileSystem()).generations().max() ?? 0
        let path = FileLookup.mayExist(tablePath) ? tablePath : ReplicaDirectory.tablePath(directory, generation: newest)
        var table: StoredTable?
        // A damaged table says nothing of the ledger, and a bad page may look like most errors.
        do { table = try StoredTable(path: path) } catch { if error.kind == .inputOutput || error.kind == .busy { throw error } }
        guard let table, table.state.incarnation == identity.incarnation else { return }
        if table.appliedUpTo > lastSlot { throw .olderLedger(ledgerPath, lastSlot: lastSlot, than: path, at: table.appliedUpTo) }
    }

    /// The names are only for people, and have no checksum.
    package func nodeNames() throws(StorageError) -> [NodeID: String] {
        let rows = try Reading.file(ledgerPath, .ledger) { (connection) throws(StorageError) -> [(NodeID, String)] in
            guard try connection.hasTable("nodes") else { return [] }
            return try connection.rows("SELECT node_id, name FROM nodes") {
                (NodeID(rawValue: UInt16(clamping: $0.integer(0))), $0.text(1))
            }
        }
        return Dictionary(rows ?? []) { $1 }
    }

    /// Whether every quorum that may have chosen a slot behind `chosenUpTo` includes this replica or one of the `others` of its group.
    /// A change of members counts once one of them has accepted it, since the new members may have gone on without them.
    package func meetsEveryQuorum(with others: [StoredReplica]) throws(StorageError) -> Bool {
        let alpha = UInt64(header.group.settings.last?.settings.alpha ?? Settings().alpha)
        let governing = configurations.lastIndex { $0.slot.rawValue &+ alpha <= chosenUpTo.rawValue &+ 1 }
        var open = configurations.dropFirst(governing ?? 0).map(\.configuration)
        var voters: Set<MemberID> = []
        for replica in [self] + others {
            let damage = try replica.log.scan(after: chosenUpTo) { rows in
                for case .configuration(let next) in rows.map(\.entry.content) { open.append(next) }
            }
            if damage.chosen.isEmpty, damage.open.isEmpty, let voter = replica.voter { voters.insert(voter) }
        }
        return !open.isEmpty && open.allSatisfy { $0.voterCount - voters.count(where: $0.isVoter) < $0.quorum }
    }

    /// Copies what it takes to go back in the log into a new replica's directory. The node may run.
    package func copyPast(to folder: String) throws(StorageError) {
        try FileSystem().makeDirectory(ReplicaDirectory.snapshotsPath(folder))
        let tables = compactedUpTo == .none ? [] : Self.snapshots(in: directory).map(\.path) + [tablePath]
        // The ledger comes last, so that it has all that the tables have applied.
        for path in tables + [ledgerPath] where try FileLookup.exists(path) {
            let connection = try Database.connect(path, .readOnly, busyTimeout: Int32(Database.busyReadingMilliseconds), vfs: nil)
            try connection.prepare("VACUUM INTO ?1").run(with: folder + path.dropFirst(directory.count))
        }
    }

    /// The files of the snapshots in a replica's directory, ascending.
    package static func snapshots(in directory: String) -> [(slot: Slot, path: String)] {
        let folder = ReplicaDirectory.snapshotsPath(directory)
        let names = (try? FileSystem().names(in: folder)) ?? []
        let slots = names.compactMap { $0.hasSuffix(".sqlite") ? UInt64($0.dropLast(".sqlite".count)) : nil }
        return slots.sorted().map { (Slot($0), "\(folder)/\($0).sqlite") }
    }
}
