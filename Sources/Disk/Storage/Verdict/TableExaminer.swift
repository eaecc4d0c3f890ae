import DecreeHashing
import DecreePaxos
import DecreeSQLite

/// A closed table that can be used as it is.
struct UsableTable: Sendable {
    let appliedUpTo: Slot
    let wal: WriteAheadLog
    let checksums: PageChecksumLoader.Origin
}

/// Finds out whether a closed table is intact, without changing its files. It counts as intact if its page checksums match the file and the
/// `-wal`. Otherwise all rows are checked, to tell whether the table or the checksums are wrong (docs/internals/page-sums.md).
struct TableExaminer {
    /// Why the page checksums are not enough to trust a table, so that all of its rows have to be checked.
    private enum FullCheckReason {
        case noChecksums
        /// The caller has asked for a check of all rows, or release 0.6.0 was stopped before it had finished that check.
        case unchecked
        case suspectedDamage(String)
    }

    let path: String
    private let startupPlanner: StartupPlanner
    private let wal: WriteAheadLog
    private let mainFilePages: RawPages
    /// The pages as SQLite would see them.
    private let pages: RawPages
    // The table's state row without and with the `-wal` applied. Each is nil if the row is damaged or missing.
    private let stateInFile: TableState?
    private let stateWithWAL: TableState?

    private var fileSystem: any StorageFileSystem { startupPlanner.environment.fileSystem }

    init(path: String, _ startupPlanner: StartupPlanner) throws(StorageError) {
        self.path = path
        self.startupPlanner = startupPlanner
        wal = try WriteAheadLog(path: path + "-wal", startupPlanner.environment.fileSystem)
        mainFilePages = try RawPages(path: path, startupPlanner.environment.fileSystem)
        pages = try mainFilePages.overlaid(with: wal, at: path + "-wal")
        stateInFile = try DamagedTable.intactStateRow(in: mainFilePages)
        stateWithWAL = pages.hasWALPages ? try DamagedTable.intactStateRow(in: pages) : stateInFile
    }

    var intactStateRows: [TableState] { [stateInFile, stateWithWAL].compactMap(\.self) }

    /// Whether the `-wal` is outdated, truncated or damaged, so that applying it would hide commits that the main file has.
    var isFileAheadOfWAL: Bool { stateInFile?.appliedUpTo ?? .none > stateWithWAL?.appliedUpTo ?? .none }

    /// Verifies the table. Throws `damaged` if it can't be used, and `interrupted` if the progress handler aborts the check of all rows.
    func examine(as expected: TableState) throws(StorageError) -> UsableTable {
        if let reason = try SuspectMarker(ofTable: path, fileSystem).readReason() {
            return try checkAllRows(expected, .suspectedDamage(reason))
        }
        let bytes = try ChecksumFile.bytes(ofTable: path, fileSystem)
        guard let history = bytes.withUnsafeBytes(ChecksumHistory.init) else {
            return try checkAllRows(expected, bytes.first == ChecksumRecord.legacyUnverifiedRecordKind ? .unchecked : .noChecksums)
        }
        guard let state = history.newestState(matching: try newestChecksums(of: history.pagesWrittenSinceCheckpoint)) else {
            return try checkAllRows(expected, .suspectedDamage("its last commits do not match their sums"))
        }
        if let problem = try mainFileMismatch(history, state) { return try checkAllRows(expected, .suspectedDamage(problem)) }
        var mismatch: Int?
        let slot = Result { () throws(StorageError) in
            try readAppliedSlot(expected) { number, page in
                let stored = number <= state.pageChecksums.count ? state.pageChecksums[number - 1] : PageChecksum.unknown
                if stored != PageChecksum.unknown, stored != Self.checksum(of: page, number) { mismatch = mismatch ?? number }
            }
        }
        if let mismatch { return try checkAllRows(expected, .suspectedDamage("page \(mismatch) does not match its sum")) }
        let table = UsableTable(appliedUpTo: try slot.get(), wal: wal, checksums: .stored(state))
        guard startupPlanner.readsAllRows else { return table }
        _ = try checkAllRows(expected, .unchecked)
        return table
    }

    /// Returns a message if the main file is older, newer or shorter than the page checksums imply, and otherwise nil. The `-wal` alone
    /// can't show that. The file's age is judged by the page of the state row, which every batch writes.
    private func mainFileMismatch(_ history: ChecksumHistory, _ state: ChecksumHistory.RecoveredState) throws(StorageError) -> String? {
        if isFileAheadOfWAL { return "its -wal is older than its file" }
        let statePage = RecordScanner.stateTableRootPage
        if !history.mayBeInMainFile(checksum: Self.checksum(of: try mainFilePages.read(statePage), statePage), page: statePage) {
            // Accept a page that was torn by a power cut during a checkpoint, if the `-wal` still has it.
            let isTorn = try !BTreePage(statePage, of: mainFilePages).isWellFormed || stateInFile == nil
            guard isTorn, wal.committedFrames.contains(where: { $0.page == statePage }) else {
                return "its file has another age than its sums"
            }
        }
        let beyondFile = state.pageChecksums.indices.dropFirst(mainFilePages.pageCount)
        return beyondFile.contains { state.pageChecksums[$0] != PageChecksum.unknown && !pages.contains($0 + 1) } ? "it is cut short" : nil
    }

    /// Returns the actual checksums, by page number, of the pages in `numbers` and of all committed pages in the write-ahead log.
    private func newestChecksums(of numbers: Set<UInt32>) throws(StorageError) -> [UInt32: UInt32] {
        var found = Dictionary(wal.committedFrames.map { ($0.page, $0.checksum) }) { $1 }
        for number in numbers.sorted() where found[number] == nil {
            found[number] = Self.checksum(of: try mainFilePages.read(Int(number)), Int(number))
        }
        return found
    }

    private static func checksum(of page: [UInt8], _ number: Int) -> UInt32 { page.withUnsafeBytes { PageChecksum.of($0, page: number) } }

    /// Returns the table's applied slot. It is `.none` if there is no state row, as when a process ended while creating the table.
    private func readAppliedSlot(_ expected: TableState, inspecting inspect: @escaping (Int, [UInt8]) -> Void) throws(StorageError) -> Slot
    {
        try pages.withConnection(path, inspecting: inspect) { (connection) throws(StorageError) in
            guard try Schema.checkCompatibility(connection, .table) > 0, let state = try TableState.read(connection) else { return .none }
            try state.checkMatches(expected, path: path)
            return state.appliedUpTo
        }
    }

    private func checkAllRows(_ expected: TableState, _ doubt: FullCheckReason) throws(StorageError) -> UsableTable {
        var reason: String? = if case .suspectedDamage(let reason) = doubt { reason } else { nil }
        let progress = IntegrityCheckReporter(
            ofTable: path, byteCount: pages.pageCount * RawPages.pageBytes,
            progressHandler: startupPlanner.environment.onIntegrityCheckProgress)
        try progress.reportProgress()
        var metered = pages
        metered.progress = progress
        let slot = try metered.withConnection(path) { (connection) throws(StorageError) -> Slot in
            let version = try Schema.checkCompatibility(connection, .table, suspectsDamage: reason != nil)
            if case .noChecksums = doubt, version >= Schema.firstVersionWithPageChecksums { reason = "its -sums is missing or damaged" }
            _ = try PageChecksumLoader.normalizeSchema(connection, version: version) { _ in }
            guard version > 0, let state = try TableState.read(connection) else {
                reason = nil
                return .none
            }
            try state.checkMatches(expected, path: path)
            if let problem = try TableIntegrityCheck.problems(of: connection, beginning: progress.begin).first {
                throw StorageError(.damaged, "\(path) is damaged: \(problem)")
            }
            try SQLiteStructureCheck.requireExpectedPageSize(connection)
            return state.appliedUpTo
        }
        return UsableTable(appliedUpTo: slot, wal: wal, checksums: .recomputed(doubt: reason))
    }
}
