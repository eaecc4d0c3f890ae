import Invariants
package import Paxos
import SQLite

/// A replica's files, as a restore and `decree sql` read them. Nothing is written there.
package struct StoredReplica: Sendable {
    package let owner: ReplicaOwner
    package let tablePath: String
    package let chosenUpTo: Slot
    /// False for a witness, and for a replica that has never been part of its group.
    package let hasKeys: Bool
    /// It waits for the other first members, or has not met its group.
    package let isUnborn: Bool
    /// The first members of its group. A restore or a recovery makes another group. Empty if it has never been part of one.
    package let genesis: [Configuration.Member]
    package let directory: String
    /// Nil if it does not vote. An older copy, for example, has forgotten what it accepted.
    private let voter: Life?
    private let compactedUpTo: Slot

    private static let pageBytesMax: Int = 4 << 20

    package init(directory: String) throws(StorageError) {
        let path: String = ReplicaDirectory.ledgerPath(directory)
        let found: (Identity, Acceptor, [Configuration.Member])?? = try Reading.file(path, .ledger) { (connection) throws(StorageError) in
            guard let identity = try Identity.read(connection, path), let acceptor = try Acceptor.read(connection, path) else { return nil }
            // Only a first member has the table `genesis`. A later one has got the first configuration with its snapshot.
            let first: ChosenConfiguration? = try Members.configurations(connection, path).first { $0.slot == .none }
            if let first { return (identity, acceptor, first.configuration.members) }
            return (identity, acceptor, try Members.genesis(connection, path))
        }
        guard let found, let (identity, acceptor, members) = found else {
            throw StorageError(.other, "there is no replica in \(directory)")
        }
        self.directory = directory
        owner = identity.owner
        chosenUpTo = acceptor.chosenUpTo
        compactedUpTo = acceptor.compactedUpTo
        tablePath = ReplicaDirectory.tablePath(directory, generation: acceptor.tableGeneration)
        isUnborn = acceptor.stage == .bootstrapping || acceptor.stage == .ready
        voter = acceptor.stage == .bootstrapped ? identity.replica.life : nil
        let hasJoined: Bool = acceptor.stage == .bootstrapped || acceptor.chosenUpTo > .none
        hasKeys = hasJoined && !identity.replica.incarnation.isWitness
        genesis = hasJoined ? members : []
    }

    /// Whether it has bootstrapped its group, and still votes.
    package var isFirstMember: Bool { genesis.contains { $0.life == voter } }

    package var ledgerPath: String { ReplicaDirectory.ledgerPath(directory) }

    package func nodeNames() throws(StorageError) -> [NodeID: String] {
        let rows: [(NodeID, String)]? = try read { (connection) throws(SQLiteError) in
            guard try connection.hasTable("nodes") else { return [] }
            return try connection.rows("SELECT node_id, name FROM nodes") {
                (NodeID(rawValue: UInt16(clamping: $0.integer(0))), $0.text(1))
            }
        }
        return Dictionary(rows ?? []) { $1 }
    }

    /// The log's rows that match their checksums, ascending. A read transaction stays open only for one page.
    package func forEachPage(after first: Slot = .none, _ body: ([SlottedEntry]) throws(StorageError) -> Void) throws(StorageError) {
        try forEachPage(after: first, body, damaged: { _ in })
    }

    private func forEachPage(after first: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void, damaged: (Slot) -> Void)
        throws(StorageError)
    {
        let segments: String = "SELECT number, position, segment_slots FROM log_segments, log_places ORDER BY number"
        let all: [(first: Int64, place: Int64, count: Int64)]? = try read { (connection) throws(SQLiteError) in
            try connection.rows(segments) { ($0.integer(0) &* $0.integer(2), $0.integer(1) &* $0.integer(2), $0.integer(2)) }
        }
        for segment in all ?? [] {
            var offset: Int64 = max(0, Int64(clamping: first.next.rawValue) &- segment.first)
            while offset < segment.count {
                var page: [SlottedEntry] = []
                let next: Int64? = try read { (connection) throws(SQLiteError) in
                    let statement: Statement = try connection.prepare(LogRow.read)
                    try statement.bind(segment.place &+ offset, at: 1)
                    var byteCount: Int = 0
                    while try statement.step(), case let index = statement.integer(7) &- segment.place, offset..<segment.count ~= index {
                        guard byteCount < Self.pageBytesMax else { return index }
                        let slot: Slot = Slot(statement.unsigned(0))
                        guard statement.integer(0) == segment.first &+ index, slot > compactedUpTo else { continue }
                        guard let row = LogRow.entry(statement) else {
                            damaged(slot)
                            continue
                        }
                        page.append(row)
                        byteCount += row.entry.byteCount
                    }
                    return segment.count
                }
                offset = next ?? segment.count
                try body(page)
            }
        }
    }

    private func read<Result>(_ body: (borrowing Connection) throws(SQLiteError) -> Result) throws(StorageError) -> Result? {
        try Reading.file(ledgerPath, .ledger) { (connection) throws(StorageError) in
            try stored(ledgerPath) { () throws(SQLiteError) in try body(connection) }
        }
    }

    /// Whether every quorum that may have chosen a slot behind `chosenUpTo` includes this replica or one of the `others` of its group.
    /// A change of members counts once one of them has accepted it, since the new members may have gone on without them.
    package func meetsEveryQuorum(with others: [StoredReplica]) throws(StorageError) -> Bool {
        let recorded: GroupRecord? = try Reading.file(ledgerPath, .ledger) { (connection) throws(StorageError) in
            try GroupRecord.read(connection, ledgerPath)
        }
        guard let recorded else { return false }
        let alpha: UInt64 = UInt64(recorded.settings.last?.settings.alpha ?? Settings().alpha)
        let governing: Int? = recorded.configurations.lastIndex { $0.slot.rawValue &+ alpha <= chosenUpTo.rawValue &+ 1 }
        var configurations: [Configuration] = recorded.configurations.dropFirst(governing ?? 0).map(\.configuration)
        var voters: Set<Life> = []
        for replica in [self] + others {
            var isWhole: Bool = true
            func take(_ rows: [SlottedEntry]) {
                for row in rows where row.slot > chosenUpTo {
                    if case .configuration(let next) = row.entry.content { configurations.append(next) }
                }
            }
            try replica.forEachPage(after: chosenUpTo, take, damaged: { if $0 > chosenUpTo { isWhole = false } })
            if isWhole, let voter = replica.voter { voters.insert(voter) }
        }
        return !configurations.isEmpty && configurations.allSatisfy { $0.voterCount - voters.count(where: $0.isVoter) < $0.quorum }
    }

    /// Like `forEachPage`, but behind `chosenUpTo` each slot has the entry with the highest ballot that any of these replicas has.
    private func forEachPage(with others: [StoredReplica], _ body: ([SlottedEntry]) throws(StorageError) -> Void) throws(StorageError) {
        var open: [Slot: SlottedEntry] = [:]
        func take(_ rows: [SlottedEntry]) {
            for row in rows where row.slot > chosenUpTo && row.entry.ballot >= open[row.slot]?.entry.ballot ?? .zero {
                open[row.slot] = row
            }
        }
        for other in others { try other.forEachPage(take) }
        try forEachPage { (rows) throws(StorageError) in
            take(rows)
            try body(rows.filter { $0.slot <= chosenUpTo })
        }
        try body(open.values.sorted { $0.slot < $1.slot })
    }

    /// Copies the log, and the oldest table that it continues. The node is stopped.
    ///
    /// The log includes the entries that the replica or the `others` of its group have accepted without learning their fate, since those may
    /// have been acknowledged. A slot without one gets no operation. That is what a leader would do with the promises of these replicas.
    package func copy(to table: BackupTable, logPath: String, with others: [StoredReplica], medium: StorageMedium) throws(StorageError)
        -> BackupLog
    {
        invariant(others.allSatisfy { $0.genesis == genesis }, "only the logs of one group are merged")
        let chosenSomewhere: Slot = others.map(\.chosenUpTo).reduce(chosenUpTo, max)
        let applied: Slot? = try Reading.file(tablePath, .table) { (connection) throws(StorageError) in
            try TableState.read(connection, tablePath)?.appliedUpTo ?? .none
        }
        var log: BackupLog = BackupLog(path: logPath, after: compactedUpTo, medium: medium)
        var hasHole: Bool = false
        try forEachPage(with: others) { (rows) throws(StorageError) in
            var page: [SlottedEntry] = []
            for row in rows where !hasHole {
                let next: Slot = log.last.advanced(by: page.count + 1)
                guard row.slot >= next else { throw .damaged(ledgerPath, "its log has slot \(row.slot) out of order") }
                if row.slot > next, row.slot <= (applied ?? .none).next {
                    log = BackupLog(path: logPath, after: row.slot.advanced(by: -1), medium: medium)
                    page = []
                } else if row.slot > next, next <= chosenSomewhere {
                    hasHole = true
                    break
                }
                while case let slot = log.last.advanced(by: page.count + 1), slot < row.slot {
                    page.append(SlottedEntry(slot: slot, entry: Entry(ballot: .zero, stamp: row.entry.stamp, content: .noOperation)))
                }
                page.append(row)
            }
            invariant(page.last?.slot ?? log.last == log.last.advanced(by: page.count), "a merged log has no gap")
            try log.append(page)
        }
        if let applied, log.last < applied { log = BackupLog(path: logPath, after: applied, medium: medium) }
        if log.start == .none {
            try table.makeEmpty(for: owner)
        } else if let snapshot = try oldestSnapshot(within: log.start...log.last, medium.fileSystem) {
            try table.copy(from: snapshot)
        } else if let applied, applied >= log.start {
            try table.copy(from: tablePath)
        } else {
            throw .damaged(directory, "it has neither a table nor a snapshot that its log continues")
        }
        return log
    }

    private func oldestSnapshot(within slots: ClosedRange<Slot>, _ fileSystem: any StorageFileSystem) throws(StorageError) -> String? {
        let folder: String = ReplicaDirectory.snapshotsPath(directory)
        let all: [Slot] = ((try? fileSystem.names(in: folder)) ?? []).compactMap { UInt64($0.prefix { $0 != "." }).map { Slot($0) } }
        for slot in Set(all).sorted() where slots.contains(slot) {
            let path: String = "\(folder)/\(slot.rawValue).sqlite"
            if (try? SnapshotContents(path: path, vfs: nil)) != nil { return path }
        }
        return nil
    }
}
