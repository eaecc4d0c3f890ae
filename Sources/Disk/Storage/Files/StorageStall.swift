import DecreeSQLite

/// The reason why a write to a file has to wait. The cause goes away by itself, or when an operator removes it.
package enum StallCause: Hashable, Sendable {
    /// Another program holds the file's lock.
    case lockedByOtherProgram([LockHolder])
    /// A reader keeps a transaction open, so the write-ahead log can't restart and has reached its size limit.
    case longRunningReader([LockHolder])
    case diskFull
}

/// A process that holds a lock of a database file.
package struct LockHolder: Hashable, Sendable, CustomStringConvertible {
    package let processID: Int32
    /// The program's name as the system reports it; empty if it is unknown.
    package let programName: String

    package init(processID: Int32, programName: String) {
        self.processID = processID
        self.programName = programName
    }

    package var description: String { programName.isEmpty ? "process \(processID)" : "process \(processID) (\(programName))" }
}

/// The report of a blocked write. It is repeated for as long as the write waits.
package struct StorageStall: Hashable, Sendable, CustomStringConvertible {
    package let path: String
    /// About how long the write has waited.
    package let waitedMilliseconds: Int
    package let cause: StallCause

    /// Says which other program blocks the write, and how. It is nil if the cause is a full disk.
    package var blockerDescription: String? {
        switch cause {
        case .lockedByOtherProgram(let holders): "\(Self.describeHolders(holders)) holds the lock of \(path)"
        case .longRunningReader(let holders): "a reader, \(Self.describeHolders(holders)), keeps a transaction open on \(path)"
        case .diskFull: nil
        }
    }

    package var description: String {
        let waiting = "waiting for \(waitedMilliseconds) ms so far"
        switch cause {
        case .lockedByOtherProgram(let holders): return "\(path) is locked by \(Self.describeHolders(holders)); \(waiting)"
        case .longRunningReader(let holders):
            return
                "\(path) has a write-ahead log that can't be reset: \(Self.describeHolders(holders)) reads from it in a transaction that stays "
                + "open; \(waiting)"
        case .diskFull: return "\(path): no room on the disk; \(waiting): make room, and it goes on by itself"
        }
    }

    private static func describeHolders(_ holders: [LockHolder]) -> String {
        holders.isEmpty ? "another program" : holders.map(\.description).joined(separator: ", ")
    }
}

extension StallCause {
    /// Maps a temporary error, after which the write can be retried, to its cause. Returns nil for any other error.
    init?(_ error: StorageError) {
        switch error.kind {
        case .busy: self = .lockedByOtherProgram([])
        case .full: self = .diskFull
        case .damaged, .inputOutput, .other, .foreign, .inUse, .newerVersion, .interrupted: return nil
        }
    }

    func withLockHolders(_ holders: () -> [LockHolder]) -> StallCause {
        switch self {
        case .lockedByOtherProgram: .lockedByOtherProgram(holders())
        case .longRunningReader: .longRunningReader(holders())
        case .diskFull: .diskFull
        }
    }
}
