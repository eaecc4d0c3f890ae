import DecreeSQLite

/// The progress of a table's integrity check, which runs while the table is opened and before it answers requests.
package struct CheckProgress: Sendable, CustomStringConvertible {
    package enum Step: Int, Sendable, CaseIterable {
        case structure = 1, keys, elements, sums
    }

    package let path: String
    package let tableBytes: Int
    package fileprivate(set) var step = Step.structure
    /// The bytes that the check has read so far. They can exceed `tableBytes`: each step of the check reads up to the whole table, and the
    /// first step reads some pages several times.
    package fileprivate(set) var readBytes = 0

    package var description: String {
        "step \(step.rawValue) of \(Step.allCases.count) (\(step)) in a table of \(tableBytes >> 20) MiB, \(readBytes >> 20) MiB read so far"
    }
}

/// Reports the progress of a table's integrity check to a callback, and aborts the check if the callback returns false. It measures
/// progress by counting the bytes read from the file, since older versions of SQLite call no progress handler during `PRAGMA
/// integrity_check`.
final class CheckProgressReporter {
    private static let bytesPerReport = 256 << 10

    private let supervisor: StorageEnvironment.CheckSupervisor?
    private var progress: CheckProgress
    private var reportedBytes = 0
    private var isInterrupted = false

    init(ofTable path: String, byteCount: Int, supervisor: StorageEnvironment.CheckSupervisor?) {
        self.supervisor = supervisor
        progress = CheckProgress(path: path, tableBytes: byteCount)
    }

    /// Runs the integrity check `check`, which reads through `connection`. Throws `interrupted` if the progress handler returns false,
    /// before or during the check.
    func runCheck<Value>(_ connection: borrowing Connection, _ check: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        guard supervisor != nil else { return try check() }
        let interruption = StorageError(.interrupted, "\(progress.path) has yet to be checked")
        report()
        if isInterrupted { throw interruption }
        connection.admitReads(by: admitRead)
        let result = Result(catching: check)
        // If the check was aborted, discard its result: we abort it by failing a read, which SQLite misreports as damage to the table.
        if isInterrupted { throw interruption }
        return try result.get()
    }

    func begin(_ step: CheckProgress.Step) {
        progress.step = step
        report()
    }

    private func admitRead(ofBytes byteCount: Int) -> Bool {
        progress.readBytes += byteCount
        if progress.readBytes - reportedBytes >= Self.bytesPerReport { report() }
        return !isInterrupted
    }

    private func report() {
        reportedBytes = progress.readBytes
        isInterrupted = isInterrupted || supervisor?(progress) == false
    }
}
