import DecreePaxos
import DecreeSQLite

/// The files of a closed ledger, read without SQLite's help and without a change: its file, the write-ahead log that goes with it, and its
/// mark.
struct LedgerSource: Sendable {
    let path: String
    /// The `-wal`, or its second name if only that has the commits.
    private(set) var walPath: String
    private(set) var wal: WriteAheadLog
    let mark: LedgerMark?
    /// The file's pages without the write-ahead log.
    private let filePages: RawPages
    private let fileSystem: any StorageFileSystem

    /// A second name of the `-wal`, as a hard link. A `sqlite3` shell that may write copies the `-wal` up to its first bad frame when it
    /// leaves, and deletes it. The commits behind that frame then still have this name.
    static func walLinkPath(ofLedger path: String) -> String { path + "-wal.link" }

    /// A proven copy of a damaged ledger. Once it has this name, it counts instead of the ledger (`LedgerRepair`).
    static func repairedPath(ofLedger path: String) -> String { path + ".repaired" }

    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.path = path
        self.fileSystem = fileSystem
        filePages = try RawPages(path: path, fileSystem)
        mark = try LedgerMark.read(ofLedger: path, fileSystem)
        walPath = path + "-wal"
        wal = try WriteAheadLog(path: walPath, fileSystem)
        let linkPath = Self.walLinkPath(ofLedger: path)
        guard fileSystem.fileIdentity(of: linkPath) != fileSystem.fileIdentity(of: walPath) else { return }
        let linked = try WriteAheadLog(path: linkPath, fileSystem)
        if try hasMoreCommits(linked, at: linkPath) { (walPath, wal) = (linkPath, linked) }
    }

    var usesWALLink: Bool { walPath != path + "-wal" }

    /// The pages as SQLite would see them. It ignores the write-ahead log of an empty file.
    func pages() throws(StorageError) -> RawPages { filePages.pageCount == 0 ? filePages : try filePages.overlaid(with: wal, at: walPath) }

    /// The pages with the commits behind bad frames too. Nil if a bad frame may be of any page.
    func pagesPastBadFrames() throws(StorageError) -> RawPages? {
        guard let count = wal.frameCountPastDamage else { return nil }
        return try filePages.overlaid(with: wal, at: walPath, frameCount: count)
    }

    /// The pages with or without the write-ahead log, whichever reach farther.
    func newestPages() throws(StorageError) -> RawPages {
        let pages = try pages()
        guard pages.hasWALPages, let inFile = try position(of: filePages) else { return pages }
        return try position(of: pages)?.shortfall(comparedTo: inFile) == nil ? pages : filePages
    }

    /// Returns the contents if the ledger needs no repair, and has lost nothing. Nil if it is new.
    func checkedContents() throws(StorageError) -> LedgerContents? {
        try requireIntactWAL()
        let contents = try pages().withConnection(path) { (connection) throws(StorageError) in try LedgerContents(connection) }
        if let contents { try requireNothingIsLost(contents) }
        return contents
    }

    /// Throws if SQLite would drop synced commits of the write-ahead log.
    func requireIntactWAL() throws(StorageError) {
        guard let frame = wal.firstBadFrame, wal.hasDamagedSyncedCommit else { return }
        throw .ledgerDamaged(path, "its -wal is damaged at frame \(frame): synced commits stand behind it that SQLite would drop")
    }

    /// Throws if the files show that the ledger has been farther than `found`, or do not belong together.
    func requireNothingIsLost(_ found: LedgerContents) throws(StorageError) {
        let inFile = wal.ownFrameCount > 0 ? try position(of: filePages) : nil
        if let shortfall = inFile.flatMap(found.position.shortfall) {
            throw lost("its -wal is older than its file: with that -wal \(shortfall) without it")
        }
        guard let mark else { return try requireWAL(schemaVersion: found.schemaVersion) }
        let markPath = ReplicaDirectory.markPath(ofLedger: path)
        guard mark.incarnation == found.header.identity.replica.incarnation else {
            throw lost("it belongs to another incarnation of this replica than \(markPath)")
        }
        if let shortfall = found.position.shortfall(comparedTo: mark.position) {
            let cause = try fileSystem.byteCount(of: walPath) == nil ? "its -wal is missing" : "its -wal is cut short, or a file is older"
            throw lost("it has lost what it had synced, since \(cause): \(shortfall) by \(markPath)")
        }
        if let inFile, inFile.chosenUpTo < mark.chosenUpToInFile {
            throw lost(
                "its file is older than its -wal: it is chosen up to slot \(inFile.chosenUpTo), and was up to \(mark.chosenUpToInFile)")
        }
    }

    /// Without a mark, nothing shows that a missing `-wal` was empty. A ledger of an older release has none, but its `-shm` counts the
    /// frames that were not checkpointed (<https://www.sqlite.org/walformat.html#the_wal_index_header>).
    private func requireWAL(schemaVersion: Int) throws(StorageError) {
        guard try fileSystem.byteCount(of: walPath) == nil else { return }
        guard schemaVersion < LedgerMark.firstLedgerVersion else {
            throw lost("its -wal is missing, and so is its -end, which would say whether that had commits")
        }
        guard let index = try RawFile(path + "-shm", fileSystem)?.read(at: 0, count: 100), index[16..<20] != index[96..<100] else { return }
        throw lost("its -wal is missing, and had synced commits")
    }

    private func lost(_ problem: String) -> StorageError {
        .damaged(path, "\(problem); put the right files back if you can. Without them, \(StorageError.mustNotVote(path))")
    }

    /// A link that is another file than the `-wal` has outlived it, or the directory is a copy.
    private func hasMoreCommits(_ linked: WriteAheadLog, at linkPath: String) throws(StorageError) -> Bool {
        guard linked.ownFrameCount > wal.ownFrameCount else { return false }
        guard wal.ownFrameCount == 0 else { return linked.salts == wal.salts }
        if linked.hasDamagedSyncedCommit { return true }
        // A shell that has copied all commits may have changed the file since, and the link's pages would no longer fit.
        guard let withLink = try position(of: filePages.overlaid(with: linked, at: linkPath), readsLog: true) else { return false }
        guard let inFile = try position(of: filePages, readsLog: true) else { return true }
        return inFile.shortfall(comparedTo: withLink) != nil
    }

    /// Nil if those pages are damaged. A checkpoint that was interrupted leaves a file whose pages do not fit together, so without
    /// `readsLog` this reads only two rows.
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
