import DecreeSQLite
import Synchronization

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
        let work = step == .repair ? "copying the intact rows" : "step \(step.rawValue) of \(Step.sums.rawValue) (\(step))"
        return "\(work) in a \(step == .repair ? "file" : "table") of \(tableBytes >> 20) MiB, \(bytesReadSoFar >> 20) MiB read so far"
    }
}

/// Reports the progress of a table's integrity check to a callback, and aborts the check if the callback returns false. It measures
/// progress by counting the bytes read from the file, since older versions of SQLite call no progress handler during `PRAGMA
/// integrity_check`.
final class IntegrityCheckReporter: Sendable {
    private struct State {
        var progress: IntegrityCheckProgress
        var bytesReadAtLastReport: Int = 0
        var isInterrupted: Bool = false
    }

    private static let bytesPerReport = 256 << 10

    private let path: String
    private let progressHandler: StorageEnvironment.IntegrityCheckHandler?
    private let state: Mutex<State>

    init(
        ofTable path: String, byteCount: Int, step: IntegrityCheckProgress.Step = .structure,
        progressHandler: StorageEnvironment.IntegrityCheckHandler?
    ) {
        self.path = path
        self.progressHandler = progressHandler
        state = Mutex(State(progress: IntegrityCheckProgress(tablePath: path, tableBytes: byteCount, step: step)))
    }

    /// Reports that a repair begins, whose copy needs `spaceBytes`. Throws if the progress handler aborts it, or the disk lacks the space.
    func beginRepair(needing spaceBytes: UInt64, beside copyPath: String, _ environment: StorageEnvironment) throws(StorageError) {
        try reportProgress()
        let needed = spaceBytes + environment.limits.diskReserve.freeBytesToOpenDatabases
        guard let free = environment.fileSystem.freeBytes(in: FileSystem.parentDirectory(of: copyPath)), free < needed else { return }
        throw .lacksSpace(toRepair: path, byteCount: needed - free)
    }

    /// Runs the integrity check `check`, which reads through `connection`. Throws `interrupted` if the progress handler returns false,
    /// before or during the check.
    func runCheck<Value>(_ connection: borrowing Connection, _ check: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        guard progressHandler != nil else { return try check() }
        try reportProgress()
        connection.restrictReads { [self] in (try? recordRead(ofBytes: $0)) != nil }
        let result = Result(catching: check)
        // If the check was aborted, discard its result: we abort it by failing a read, which SQLite misreports as damage to the table.
        try recordRead(ofBytes: 0)
        return try result.get()
    }

    /// Reports the progress so far, and throws `interrupted` if the handler returns false.
    func reportProgress() throws(StorageError) {
        state.withLock { callProgressHandler(&$0) }
        try recordRead(ofBytes: 0)
    }

    /// Counts a read, and throws `interrupted` if the handler has returned false.
    func recordRead(ofBytes byteCount: Int) throws(StorageError) {
        let isInterrupted = state.withLock { state in
            state.progress.bytesReadSoFar += byteCount
            if state.progress.bytesReadSoFar - state.bytesReadAtLastReport >= Self.bytesPerReport { callProgressHandler(&state) }
            return state.isInterrupted
        }
        if isInterrupted { throw StorageError(.interrupted, "\(path) has yet to be checked") }
    }

    func begin(_ step: IntegrityCheckProgress.Step) {
        state.withLock { state in
            state.progress.step = step
            callProgressHandler(&state)
        }
    }

    private func callProgressHandler(_ state: inout State) {
        state.bytesReadAtLastReport = state.progress.bytesReadSoFar
        state.isInterrupted = state.isInterrupted || progressHandler?(state.progress) == false
    }
}
