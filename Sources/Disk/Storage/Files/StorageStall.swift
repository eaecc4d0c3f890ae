import DecreeSQLite

/// What prevents a write to a file. The obstacle goes away by itself, or when an operator does something.
package enum StallCause: Hashable, Sendable {
    /// Another program holds the file's lock.
    case lock([LockHolder])
    /// A reader stays in a transaction, and the write-ahead log has grown as far as it may.
    case reader([LockHolder])
    /// The disk is full.
    case diskFull
}

/// A process that holds a lock of a database file.
package struct LockHolder: Hashable, Sendable, CustomStringConvertible {
    package let process: Int32
    /// The program's name as the system reports it; empty if it is unknown.
    package let command: String

    package init(process: Int32, command: String) {
        self.process = process
        self.command = command
    }

    package var description: String { command.isEmpty ? "process \(process)" : "process \(process) (\(command))" }
}

/// A write that waits. It is reported again and again for as long as it waits.
package struct StorageStall: Hashable, Sendable, CustomStringConvertible {
    package let path: String
    /// About how long the write has waited.
    package let milliseconds: Int
    package let stallCause: StallCause

    /// The other program, and what it does. Nil if the disk is full.
    package var cause: String? {
        switch stallCause {
        case .lock(let holders): "\(Self.names(holders)) holds the lock of \(path)"
        case .reader(let holders): "a reader, \(Self.names(holders)), keeps a transaction open on \(path)"
        case .diskFull: nil
        }
    }

    package var description: String {
        let waiting = "waiting for \(milliseconds) ms so far"
        switch stallCause {
        case .lock(let holders): return "\(path) is locked by \(Self.names(holders)); \(waiting)"
        case .reader(let holders):
            return
                "\(path) has a write-ahead log that can't be reset: \(Self.names(holders)) reads from it in a transaction that stays "
                + "open; \(waiting)"
        case .diskFull: return "\(path): no room on the disk; \(waiting): make room, and it goes on by itself"
        }
    }

    private static func names(_ holders: [LockHolder]) -> String {
        holders.isEmpty ? "another program" : holders.map(\.description).joined(separator: ", ")
    }
}

extension StallCause {
    /// Nil if the error ends the use of the file. Otherwise SQLite can be asked again later.
    init?(_ error: StorageError) {
        switch error.kind {
        case .busy: self = .lock([])
        case .full: self = .diskFull
        case .damaged, .inputOutput, .other, .foreign, .inUse, .newerVersion, .interrupted: return nil
        }
    }

    func named(_ holders: () -> [LockHolder]) -> StallCause {
        switch self {
        case .lock: .lock(holders())
        case .reader: .reader(holders())
        case .diskFull: .diskFull
        }
    }
}
