import DecreeHashing
import DecreeMigrations

/// The two kinds of a replica's database files, and their SQLite settings. docs/internals/files.md gives the reasons for the settings.
enum DatabaseKind {
    case ledger
    case table

    /// The value of `PRAGMA application_id`: "DcrL" or "DcrT" in ASCII. It tells Decree's files from other SQLite files, also for file(1).
    var applicationID: Int64 { self == .ledger ? 0x4463_724C : 0x4463_7254 }

    var migrations: [Migration] { self == .ledger ? Migration.ledger : Migration.table }

    var name: String { self == .ledger ? "ledger" : "table" }

    /// The value of `PRAGMA synchronous`. The ledger is synced at each commit, and the table only at its checkpoints, since the ledger can
    /// rebuild it.
    private var synchronousMode: String { self == .ledger ? "FULL" : "NORMAL" }

    var pageCacheBytes: Int { self == .ledger ? 4 << 20 : 64 << 20 }

    /// A checkpoint is due when a commit leaves this many frames (of 4 KiB) in the write-ahead log. The ledger's number is small, since a
    /// shard's writes wait while its ledger checkpoints.
    var walFramesPerCheckpoint: Int { self == .ledger ? 1000 : 4000 }

    static let pageBytes = PageChecksum.pageBytes

    /// The pragmas for a new file. They take effect only before the file has its first page.
    var creationPragmas: String { "PRAGMA page_size = \(Self.pageBytes); PRAGMA auto_vacuum = INCREMENTAL;" }

    /// The pragmas for each connection that writes. `wal_autocheckpoint` is left out, since it would replace the write-ahead log hook with
    /// which `Connection` watches the commits.
    var connectionPragmas: String {
        """
        PRAGMA synchronous = \(synchronousMode);
        PRAGMA journal_size_limit = \(walFramesPerCheckpoint * Self.pageBytes * 2);
        PRAGMA secure_delete = OFF;
        PRAGMA cache_size = -\(pageCacheBytes >> 10);
        PRAGMA mmap_size = 0;
        PRAGMA temp_store = MEMORY;
        """
    }
}
