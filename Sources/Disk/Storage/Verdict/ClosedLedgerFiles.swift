import DecreePaxos
import DecreeSQLite

/// Reads the files of a closed ledger directly, without changing them: the main file, its write-ahead log, and its `-end` file.
struct ClosedLedgerFiles: Sendable {
    let path: String
    /// The path of the write-ahead log to use: the `-wal`, or its hard link if only the link has all commits.
    private(set) var walPath: String
    private(set) var wal: WriteAheadLog
    let endMarker: LedgerEndMarker?
    /// The file's pages without the write-ahead log.
    private let mainFilePages: RawPages
    private let fileSystem: any StorageFileSystem

    /// The path of a hard link to the `-wal`. When a read-write `sqlite3` shell exits, it checkpoints the `-wal` up to the first bad frame
    /// and deletes it. The link preserves the commits after that frame.
    static func walLinkPath(ofLedger path: String) -> String { path + "-wal.link" }

    /// The path of a damaged ledger's repaired copy. While this file exists, it takes precedence over the ledger (`LedgerRepair`).
    static func repairedCopyPath(ofLedger path: String) -> String { path + ".repaired" }

    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.path = path
        self.fileSystem = fileSystem
        mainFilePages = try RawPages(path: path, fileSystem)
        endMarker = try LedgerEndMarker.read(ofLedger: path, fileSystem)
        walPath = path + "-wal"
        wal = try WriteAheadLog(path: walPath, fileSystem)
        let linkPath = Self.walLinkPath(ofLedger: path)
        guard fileSystem.fileIdentity(of: linkPath) != fileSystem.fileIdentity(of: walPath) else { return }
        let linked = try WriteAheadLog(path: linkPath, fileSystem)
        if try hasMoreCommits(linked, at: linkPath) { (walPath, wal) = (linkPath, linked) }
    }

    var usesWALLink: Bool { walPath != path + "-wal" }

    /// Returns the pages as SQLite would see them. Like SQLite, it ignores the write-ahead log if the main file is empty.
    func pages() throws(StorageError) -> RawPages {
        mainFilePages.pageCount == 0 ? mainFilePages : try mainFilePages.overlaid(with: wal, at: walPath)
    }

    /// Returns the pages including the commits that follow bad WAL frames. Returns nil if the page number of a bad frame is unknown.
    func pagesPastBadFrames() throws(StorageError) -> RawPages? {
        guard let count = wal.salvageableFrameCount else { return nil }
        return try mainFilePages.overlaid(with: wal, at: walPath, frameCount: count)
    }

    /// Returns the pages with the write-ahead log applied, or those of the main file alone if they hold a later state.
    func pagesOfNewestState() throws(StorageError) -> RawPages {
        let pages = try pages()
        guard pages.hasWALPages, let inFile = try position(of: mainFilePages) else { return pages }
        return try position(of: pages)?.lagDescription(comparedTo: inFile) == nil ? pages : mainFilePages
    }

    /// Returns the ledger's contents, or nil if the ledger is new. Throws if it needs a repair or has lost commits.
    func verifiedContents() throws(StorageError) -> LedgerContents? {
        try requireIntactWAL()
        let contents = try pages().withConnection(path) { (connection) throws(StorageError) in try LedgerContents(connection) }
        if let contents { try requireNoLostCommits(contents) }
        return contents
    }

    /// Throws if SQLite would drop synced commits of the write-ahead log.
    func requireIntactWAL() throws(StorageError) {
        guard let frame = wal.firstBadFrame, wal.hasDamagedSyncedCommit else { return }
        throw .ledgerDamaged(path, "its -wal is damaged at frame \(frame): synced commits stand behind it that SQLite would drop")
    }

    /// Throws if the ledger has lost commits: its files record a later position than `found`, or they do not belong together.
    func requireNoLostCommits(_ found: LedgerContents) throws(StorageError) {
        let inFile = wal.frameCountSinceRestart > 0 ? try position(of: mainFilePages) : nil
        if let lagDescription = inFile.flatMap(found.position.lagDescription) {
            throw lostCommitsError("its -wal is older than its file: with that -wal \(lagDescription) without it")
        }
        guard let endMarker else { return try throwIfWALWasLost(schemaVersion: found.schemaVersion) }
        let endMarkerPath = ReplicaDirectory.endMarkerPath(ofLedger: path)
        guard endMarker.incarnation == found.header.identity.replica.incarnation else {
            throw lostCommitsError("it belongs to another incarnation of this replica than \(endMarkerPath)")
        }
        if let lagDescription = found.position.lagDescription(comparedTo: endMarker.position) {
            let cause = try fileSystem.byteCount(of: walPath) == nil ? "its -wal is missing" : "its -wal is cut short, or a file is older"
            throw lostCommitsError("it has lost what it had synced, since \(cause): \(lagDescription) by \(endMarkerPath)")
        }
        if let inFile, inFile.chosenUpTo < endMarker.checkpointedChosenUpTo {
            throw lostCommitsError(
                "its file is older than its -wal: it is chosen up to slot \(inFile.chosenUpTo), and was up to \(endMarker.checkpointedChosenUpTo)"
            )
        }
    }

    /// Checks a ledger that has no `-end` file, and throws if its `-wal` is missing and may have held commits. Older releases wrote no
    /// `-end` file. For those, the `-shm` tells whether there were uncheckpointed frames
    /// (<https://www.sqlite.org/walformat.html#the_wal_index_header>).
    private func throwIfWALWasLost(schemaVersion: Int) throws(StorageError) {
        guard try fileSystem.byteCount(of: walPath) == nil else { return }
        guard schemaVersion < LedgerEndMarker.firstSchemaVersion else {
            throw lostCommitsError("its -wal is missing, and so is its -end, which would say whether that had commits")
        }
        guard let index = try RawFile(path + "-shm", fileSystem)?.read(at: 0, count: 100), index[16..<20] != index[96..<100] else { return }
        throw lostCommitsError("its -wal is missing, and had synced commits")
    }

    private func lostCommitsError(_ problem: String) -> StorageError {
        .damaged(path, "\(problem); put the right files back if you can. Without them, \(StorageError.mustNotVoteAdvice(path))")
    }

    /// Whether the hard link has commits that the `-wal` lacks. The two differ if the `-wal` was deleted, or if the directory is a copy.
    private func hasMoreCommits(_ linked: WriteAheadLog, at linkPath: String) throws(StorageError) -> Bool {
        guard linked.frameCountSinceRestart > wal.frameCountSinceRestart else { return false }
        guard wal.frameCountSinceRestart == 0 else { return linked.salts == wal.salts }
        if linked.hasDamagedSyncedCommit { return true }
        // Use the linked WAL only if it is ahead of the main file. A `sqlite3` shell may have checkpointed it and changed that file since.
        guard let withLink = try position(of: mainFilePages.overlaid(with: linked, at: linkPath), readsLog: true) else { return false }
        guard let inFile = try position(of: mainFilePages, readsLog: true) else { return true }
        return inFile.lagDescription(comparedTo: withLink) != nil
    }

    /// Returns the ledger's position according to `pages`, or nil if they are damaged. Unless `readsLog` is set, it reads only two rows,
    /// since an interrupted checkpoint leaves a file whose pages do not fit together.
    private func position(of pages: RawPages, readsLog: Bool = false) throws(StorageError) -> LedgerPosition? {
        do throws(StorageError) {
            return try pages.withConnection(path) { (connection) throws(StorageError) in
                let bootCount = try LedgerIdentity.read(connection)?.replica.boot.count ?? 0
                let acceptor = try AcceptorRow.read(connection) ?? AcceptorRow(tableGeneration: 0)
                let newest = readsLog && bootCount > 0 ? try LogSegmentMap.read(connection).newestSlot(connection) : .none
                return LedgerPosition(bootCount: bootCount, acceptor, newestSlot: newest)
            }
        } catch {
            guard error.isAboutContents else { throw error }
            return nil
        }
    }
}
