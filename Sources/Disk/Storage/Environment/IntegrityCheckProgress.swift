import DecreeSQLite

/// The progress of a table's integrity check, which runs while the table is opened and before it answers requests.
package struct IntegrityCheckProgress: Sendable, CustomStringConvertible {
    package enum Step: Int, Sendable {
        case structure = 1, keys, elements, sums
        /// The intact rows of a damaged table or ledger are being copied (`TableRepair`, `LedgerRepair`).
        case repair
    }

    package let tablePath: String
    package let tableBytes: Int
    package fileprivate(set) var step: Step
    /// The bytes that the check has read so far. They can exceed `tableBytes`: each step of the check reads up to the whole table, and the
    /// first step reads some pages several times.
    package fileprivate(set) var bytesReadSoFar = 0

    package var description: String {
        let work: String = step == .repair ? "copying the intact rows" : "step \(step.rawValue) of \(Step.sums.rawValue) (\(step))"
        return "\(work) in a \(step == .repair ? "file" : "table") of \(tableBytes >> 20) MiB, \(bytesReadSoFar >> 20) MiB read so far"
    }
}

/// Reports the progress of a table's integrity check to a callback, and aborts the check if the callback returns false. It measures
/// progress by counting the bytes read from the file, since older versions of SQLite call no progress handler during `PRAGMA
/// integrity_check`.
final class IntegrityCheckReporter {
    private static let bytesPerReport = 256 << 10

    private let progressHandler: StorageEnvironment.IntegrityCheckHandler?
    private var progress: IntegrityCheckProgress
    private var bytesReadAtLastReport = 0
    private var isInterrupted = false

    init(
        ofTable path: String, byteCount: Int, step: IntegrityCheckProgress.Step = .structure,
        progressHandler: StorageEnvironment.IntegrityCheckHandler?
    ) {
        self.progressHandler = progressHandler
        progress = IntegrityCheckProgress(tablePath: path, tableBytes: byteCount, step: step)
    }

    /// Begins the repair of a file, whose copy takes `spaceBytes`. Throws if the handler puts it off, or if the disk lacks the space.
    func beginRepair(needing spaceBytes: UInt64, beside copyPath: String, _ environment: StorageEnvironment) throws(StorageError) {
        try announce()
        let needed: UInt64 = spaceBytes + environment.limits.diskReserve.freeBytesToOpenDatabases
        guard let free = environment.fileSystem.freeBytes(in: FileSystem.parentDirectory(of: copyPath)), free < needed else { return }
        throw .lacksSpace(toRepair: progress.tablePath, byteCount: needed - free)
    }

    /// Runs the integrity check `check`, which reads through `connection`. Throws `interrupted` if the progress handler returns false,
    /// before or during the check.
    func runCheck<Value>(_ connection: borrowing Connection, _ check: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        guard progressHandler != nil else { return try check() }
        try announce()
        connection.admitReads(by: recordReadAndShouldContinue)
        let result = Result(catching: check)
        // If the check was aborted, discard its result: we abort it by failing a read, which SQLite misreports as damage to the table.
        if isInterrupted { throw interruption }
        return try result.get()
    }

    /// Reports the progress so far, and throws `interrupted` if the handler returns false.
    private func announce() throws(StorageError) {
        report()
        if isInterrupted { throw interruption }
    }

    /// Counts a read that does not go through SQLite, and throws `interrupted` if the handler returns false.
    func recordRead(ofBytes byteCount: Int) throws(StorageError) {
        guard recordReadAndShouldContinue(ofBytes: byteCount) else { throw interruption }
    }

    private var interruption: StorageError { StorageError(.interrupted, "\(progress.tablePath) has yet to be checked") }

    func begin(_ step: IntegrityCheckProgress.Step) {
        progress.step = step
        report()
    }

    private func recordReadAndShouldContinue(ofBytes byteCount: Int) -> Bool {
        progress.bytesReadSoFar += byteCount
        if progress.bytesReadSoFar - bytesReadAtLastReport >= Self.bytesPerReport { report() }
        return !isInterrupted
    }

    private func report() {
        bytesReadAtLastReport = progress.bytesReadSoFar
        isInterrupted = isInterrupted || progressHandler?(progress) == false
    }
}
