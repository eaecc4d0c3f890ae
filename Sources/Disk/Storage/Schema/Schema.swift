import DecreeCommands
import DecreeHashing
import DecreeMigrations
import DecreePaxos
import DecreeSQLite

/// Brings a database file's schema up to date, and refuses files of other programs or newer releases. A migration is a numbered SQL script
/// in `migrations/`. A file's schema version is the number of migrations that it has applied, and it records each with a checksum.
enum Schema {
    /// The first schema version in which a table file has page checksums and the column `state.machine_hash`.
    static let firstVersionWithPageChecksums = 21
    static let firstReleasedVersion = 3

    /// Throws if the file is not a Decree database of this kind, or if its schema is newer than this program's or differs from it. Returns
    /// the file's schema version, or 0 if it has none yet.
    @discardableResult
    static func checkCompatibility(_ connection: borrowing Connection, _ kind: DatabaseKind) throws(StorageError) -> Int {
        let (application, version) = (
            try connection.integer("PRAGMA application_id") ?? 0, try connection.integer("PRAGMA user_version") ?? 0
        )
        // Check the version before reading the schema, since a newer schema may have syntax that this system's SQLite calls malformed.
        let newest = kind.migrations.count
        if application == kind.applicationID, version > newest {
            // Tell the operator which release can open the file. The row of each migration names the oldest release that has it.
            let needed = try? connection.text("SELECT release FROM migrations ORDER BY number DESC LIMIT 1")
            throw StorageError(
                .newerVersion,
                "\(connection.path) has schema version \(version), this decree knows versions up to \(newest): "
                    + (needed.map { "start decree \($0) or newer on it" } ?? "start the decree that made it"))
        }
        let objects = try connection.integer("SELECT count(*) FROM sqlite_schema") ?? 0
        // The file has no schema yet: SQLite has just created it, or an earlier process ended before the first migration.
        if application == 0, version == 0, objects == 0 { return 0 }
        guard application == kind.applicationID else {
            throw StorageError(.foreign, "\(connection.path) is an SQLite file, but not a \(kind.name) of Decree: move it away")
        }
        try checkAppliedMigrations(connection, kind, version: Int(version))
        return Int(version)
    }

    /// Checks that this release can open the file. With `suspectsDamage`, it throws `damaged` if the rest of the file contradicts the
    /// header, since one flipped bit there can make the file seem to be from another program or a newer release.
    static func checkCompatibility(_ connection: borrowing Connection, _ kind: DatabaseKind, suspectsDamage: Bool) throws(StorageError)
        -> Int
    {
        do throws(StorageError) {
            return try checkCompatibility(connection, kind)
        } catch {
            guard suspectsDamage, error.kind == .foreign || error.kind == .newerVersion else { throw error }
            // Every release records a checksum with each schema migration. So a migration without one means damage, such as a zeroed
            // sector.
            let gaps = (try? connection.integer("SELECT count(*) FROM migrations WHERE ifnull(length(checksum), 0) = 0")) ?? 0
            if kind == .table, error.kind == .newerVersion, gaps > 0 {
                throw damageError("its record of migrations has gaps", connection, kind)
            }
            let newest = Int64(kind.migrations.count)
            let isOfHeader = error.kind == .foreign || (try? connection.integer("PRAGMA user_version")) != newest
            let ownTable = kind == .ledger ? "identity" : "state"
            guard isOfHeader, (try? connection.integer("SELECT count(*) FROM migrations, \(ownTable)")) == newest else { throw error }
            throw damageError("its header has changed", connection, kind)
        }
    }

    private static func damageError(_ problem: String, _ connection: borrowing Connection, _ kind: DatabaseKind) -> StorageError {
        kind == .ledger ? .ledgerDamaged(connection.path, problem) : StorageError(.damaged, "\(connection.path) is damaged: \(problem)")
    }

    /// Applies the migrations that the file lacks, all in one transaction.
    static func upgrade(_ connection: borrowing Connection, _ kind: DatabaseKind) throws(StorageError) {
        guard try connection.integer("PRAGMA user_version") ?? 0 < Int64(kind.migrations.count) else { return }
        let transaction = try connection.begin()
        // Read the version again inside the transaction, since another process may have upgraded the file meanwhile.
        let version = try connection.integer("PRAGMA user_version") ?? 0
        try migrate(connection, kind, from: Int(version))
        try connection.execute("PRAGMA application_id = \(kind.applicationID)")
        try transaction.commit()
        _ = try ViewsAndTriggers.restore(in: connection, kind)
    }

    static func migrate(_ connection: borrowing Connection, _ kind: DatabaseKind, from version: Int) throws(StorageError) {
        for migration in kind.migrations where migration.number > version {
            try connection.execute(String(decoding: migration.sql, as: UTF8.self))
            try backfillColumns(connection, kind, after: migration)
            try recordMigration(migration, connection)
            try connection.execute("PRAGMA user_version = \(migration.number)")
        }
        if kind == .ledger { try insertWriteCommandNames(connection) }
    }

    /// Adds any missing write commands to the SQL table `operations`, from which the ledger's views get the names of logged commands. This
    /// saves writing a migration for each new command.
    private static func insertWriteCommandNames(_ connection: borrowing Connection) throws(StorageError) {
        for operation in Catalog.variants where operation.asWrite != nil {
            let insert = try connection.prepare("INSERT OR IGNORE INTO operations (number, name, steps) VALUES (?1, ?2, ?3)")
            let number = Int64(operation.code.number) + (operation.code.isCollection ? 256 : 0)
            try insert.run(with: number, operation.name, "\(operation.code.sqlViewLayout)")
        }
    }

    static let currentTimeSQL = "strftime('%Y-%m-%d %H:%M:%S', 'now')"

    /// Records an applied migration in the SQL table `migrations`. The first three migrations don't set the column `release`, since the
    /// fourth adds it, in ledgers and tables alike.
    private static func recordMigration(_ migration: Migration, _ connection: borrowing Connection) throws(StorageError) {
        let hasRelease = migration.number >= 4
        let record = try connection.prepare(
            """
            INSERT INTO migrations (number, name, checksum, applied_at\(hasRelease ? ", release" : ""))
            VALUES (?1, ?2, ?3, \(currentTimeSQL)\(hasRelease ? ", ?4" : ""))
            """)
        try record.bind(Int64(migration.number), at: 1)
        try record.bind(migration.name, at: 2)
        try record.bind(migration.checksum, at: 3)
        if hasRelease { try record.bind(migration.release, at: 4) }
        try record.run()
    }

    /// Computes the values of the columns that a migration has just added, where SQL can't compute them.
    private static func backfillColumns(
        _ connection: borrowing Connection, _ kind: DatabaseKind, after migration: Migration
    ) throws(StorageError) {
        switch (kind, migration.number) {
        case (.ledger, 2): try LedgerChecksum.addMissingChecksums(connection)
        case (.ledger, 3): try LogSegmentMap.backfillChecksum(connection)
        case (.ledger, 5): try BootHistoryTable.backfillChecksum(connection)
        case (.table, 2): try RowChecksum.addMissingChecksums(connection)
        case (.table, 18): try TableState.backfillTTLCounts(connection)
        case (.table, 19): try TableState.backfillChecksum(connection)
        case (.table, firstVersionWithPageChecksums): try AuxiliaryStateTables.updateCombinedChecksum(connection)
        default: break
        }
    }

    private static func checkAppliedMigrations(
        _ connection: borrowing Connection, _ kind: DatabaseKind, version: Int
    ) throws(StorageError) {
        let recorded = try connection.rows("SELECT checksum FROM migrations ORDER BY number") { $0.text(0) }
        guard recorded.count == max(version, 1), recorded.allSatisfy({ !$0.isEmpty && $0.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F } })
        else {
            let problem = "it has schema version \(version), but not the migrations that lead to it"
            throw kind == .ledger ? .ledgerDamaged(connection.path, problem) : .damaged(connection.path, problem)
        }
        for (migration, found) in zip(kind.migrations, recorded) where !migration.isRecorded(in: recorded) {
            throw StorageError(
                .newerVersion,
                "\(connection.path) was made with another \(migration.name) (\(found)) than this decree has (\(migration.checksum)): "
                    + "start the decree that made it")
        }
    }
}

extension Migration {
    /// The checksum of the migration's SQL, in hexadecimal, as the table `migrations` records it.
    var checksum: String { hexadecimal(Checksum.of(sql)) }

    /// Whether `checksums` contains this migration's checksum, allowing one wrong digit. A different script would change nearly all digits.
    /// A single wrong one only means that the stored checksum is corrupted, which is harmless.
    fileprivate func isRecorded(in checksums: [String]) -> Bool {
        let own = checksum
        return checksums.contains(own) || checksums.contains { $0.count == own.count && zip(own, $0).count(where: !=) == 1 }
    }
}
