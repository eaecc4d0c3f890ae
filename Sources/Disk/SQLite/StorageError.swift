import Glibc

/// Why a replica's files can't be opened, or can't be used any more. The description is one line that says what to do.
package struct StorageError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        /// The directory belongs to another cluster, node or shard, or the file is not one of Decree's at all.
        case foreign
        /// Another process uses the directory.
        case inUse
        /// Another program has held a file's lock for too long.
        case busy
        /// An unknown version of this software wrote the file.
        case newerVersion
        /// The file's contents differ from what was written. A replica whose ledger is damaged must not vote.
        case damaged
        /// The disk is full.
        case full
        /// The operating system reported an I/O error. The state of unacknowledged writes is unknown, and the process must end.
        case inputOutput
        /// The caller postponed or cancelled the check of a table. This says nothing about its files.
        case interrupted
        /// Anything else: a wrong use of the program, or a bug in it.
        case other
    }

    package let kind: Kind
    package let description: String
    /// Whether a ledger's pages or rows are damaged. Unlike a lost or outdated ledger, such a ledger may be repairable.
    package private(set) var isLedgerPageDamage = false
    /// Whether this is a lack of disk space that was detected in advance, before any write failed.
    package private(set) var wasDetectedInAdvance = false

    /// The part of `description` before the first semicolon: the cause, without the advice to the operator.
    package var cause: Substring { description.prefix { $0 != ";" } }

    /// Whether the error is about a file's contents, as opposed to a permission, a lock or a newer version.
    package var isAboutContents: Bool { kind == .damaged || kind == .foreign }

    /// Returns the operator's instructions for an error message about the ledger at `path`, which may have lost promises or entries.
    package static func mustNotVoteAdvice(_ path: String) -> String {
        let directory = path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "its directory"
        let replace = "decree replace --endpoint HOST:PORT --node NAME"
        guard !directory.hasSuffix(".map/replica") else {
            return "this replica must not vote: move \(directory) away, keep it, and start the node. If it has peers, run \(replace)"
        }
        return "this replica must not vote. If other nodes have the shard, move \(directory) away, keep it, start the node, "
            + "and run \(replace). Otherwise \(rescueAdvice(forReplica: directory))"
    }

    package static func damaged(_ path: String, _ problem: String) -> StorageError { StorageError(.damaged, "\(path): \(problem)") }

    package static func ledgerDamaged(_ path: String, _ problem: String) -> StorageError {
        var error: StorageError = .ledgerLostData(path, problem)
        error.isLedgerPageDamage = true
        return error
    }

    package static func ledgerLostData(_ path: String, _ problem: String) -> StorageError {
        .damaged(path, "\(problem); \(mustNotVoteAdvice(path))")
    }

    package static func lacksSpace(toRepair path: String, byteCount: UInt64) -> StorageError {
        var error = StorageError(.full, "\(path) is damaged, and its repair needs \((byteCount >> 20) + 1) MiB more free space")
        error.wasDetectedInAdvance = true
        return error
    }

    package static func locked(_ path: String) -> StorageError {
        StorageError(.busy, "\(path) is locked by another program (is a sqlite3 shell in a transaction?)")
    }

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    private static func lacksInodes(beside path: String) -> Bool {
        var status = statvfs()
        let directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        return statvfs(directory, &status) == 0 && status.f_files > 0 && status.f_favail < 4
    }

    private static func causeAndAdvice(of error: SQLiteError) -> String {
        if let shortage = error.descriptorShortage { return "\(shortage)" }
        // Test for a shortage of file descriptors, since SQLite can lose an error's cause. Test for several, since the failed call has
        // closed its own again.
        if let shortage = DescriptorShortage(needing: 4) { return "\(error), probably because \(shortage)" }
        return "\(error); check the disk and the file's permissions"
    }

    /// Describes an error that SQLite reported for the file at `path`.
    init(_ error: SQLiteError, path: String) {
        switch error.kind {
        case .busy: self = .locked(path)
        case .full: self.init(.full, "\(path): no room on the disk; make room and start again")
        case .damaged:
            let advice = path.hasSuffix("ledger.sqlite") ? "; " + Self.mustNotVoteAdvice(path) : ""
            let hint =
                error.mayBeFromUserSchemaObject ? " (if somebody has added a view or an index, first drop it with the same sqlite3)" : ""
            self.init(.damaged, "\(path) is damaged: \(error)\(hint)\(advice)")
            isLedgerPageDamage = !advice.isEmpty
        // Suspect a lack of inodes even if a few are free, since the failed connection has deleted the companion files that it created.
        case .inputOutput where error.mayBeFailedCreation && Self.lacksInodes(beside: path):
            self.init(.full, "\(path): the disk has no room for more files (inodes); delete other files there and try again")
        case .inputOutput where error.code == SQLiteError.walIndexMismatchCode: self.init(.inputOutput, "\(path): \(error); start again")
        case .inputOutput where error.code == SQLiteError.unsupportedCallCode:
            self.init(.inputOutput, "\(path): \(error); upgrade decree, or name a folder with another libsqlite3 in LD_LIBRARY_PATH")
        case .inputOutput: self.init(.inputOutput, "\(path): \(Self.causeAndAdvice(of: error)), then start again")
        case .other, .foreign, .inUse, .newerVersion, .interrupted: self.init(.other, "\(path): \(error)")
        }
    }
}
