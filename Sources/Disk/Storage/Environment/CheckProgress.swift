import DecreeSQLite

/// How far the check of a table has come, which an opening runs before the table may answer.
package struct CheckProgress: Sendable, CustomStringConvertible {
    package enum Step: Int, Sendable, CaseIterable {
        case structure = 1, keys, elements, sums
    }

    package let path: String
    package let tableBytes: Int
    package fileprivate(set) var step = Step.structure
    /// Counts all steps. Each reads up to the whole table, and the first reads some pages several times.
    package fileprivate(set) var readBytes = 0

    package var description: String {
        "step \(step.rawValue) of \(Step.allCases.count) (\(step)) in a table of \(tableBytes >> 20) MiB, \(readBytes >> 20) MiB read so far"
    }
}

/// Reports a check's progress to its supervisor, and ends the check when that says so. It counts the reads of the file, since older
/// versions of SQLite call no progress handler while they check a file's structure.
final class CheckMeter {
    private static let bytesPerReport = 256 << 10

    private let supervisor: StorageEnvironment.CheckSupervisor?
    private var progress: CheckProgress
    private var reportedBytes = 0
    private var isInterrupted = false

    init(ofTable path: String, byteCount: Int, supervisor: StorageEnvironment.CheckSupervisor?) {
        self.supervisor = supervisor
        progress = CheckProgress(path: path, tableBytes: byteCount)
    }

    /// Runs `check`, which reads through `connection`. Throws `interrupted` if the supervisor refuses or ends it.
    func measure<Value>(_ connection: borrowing Connection, _ check: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        guard supervisor != nil else { return try check() }
        let interruption = StorageError(.interrupted, "\(progress.path) has yet to be checked")
        report()
        if isInterrupted { throw interruption }
        connection.admitReads(by: admitRead)
        let result = Result(catching: check)
        // SQLite reports a read that was refused as a problem of the table.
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
