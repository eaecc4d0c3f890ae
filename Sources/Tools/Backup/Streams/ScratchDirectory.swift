// Several modules include the header of `stat`, and the compiler may assign its fields to this one.
import CDispatch
import CoreFoundation
import DecreeClusterFile
import DecreeProcesses
import Foundation
import Synchronization

/// A private directory for the files of a stream or of an unfinished backup. They are as large as the data, so they are deleted even if a
/// signal ends the process.
package enum ScratchDirectory {
    package static let prefix: String = "decree.scratch."
    private static let paths = Mutex<Set<String>>([])

    package static func with<Value>(in parent: String? = nil, _ body: (String) throws -> Value) throws -> Value {
        let path = try make(in: parent ?? defaultParent)
        let lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        flock(lock, LOCK_EX)
        let isOutermost = paths.withLock { $0.insert(path).inserted && $0.count == 1 }
        let signals = isOutermost ? watchSignals() : nil
        defer {
            paths.withLock {
                delete(path)
                $0.remove(path)
            }
            close(lock)
            signals?.release()
        }
        return try body(path)
    }

    /// Passes `path` to `body`. For `-`, unpacks the backup from standard input, and passes its path instead.
    package static func withBackup<Value>(
        at path: String, in parent: String? = nil, salvages: Bool = false, _ body: (String) throws -> Value
    )
        throws -> Value
    {
        guard path == StandardStream.path else { return try body(path) }
        let stream = try StandardStream.input()
        return try with(in: parent) { try body(try TarReader.unpack(stream, into: $0, salvages: salvages)) }
    }

    /// The parent of scratch directories. `/var/tmp` is preferred, since `/tmp` is often in memory. With a read-only root file system, the
    /// working directory may be the only writable place.
    private static var defaultParent: String {
        if let named = ProcessInfo.processInfo.environment["TMPDIR"], !named.isEmpty { return named }
        return ["/var/tmp", "/tmp", "."].first { access($0, W_OK | X_OK) == 0 } ?? "/tmp"
    }

    private static func make(in parent: String) throws(ExitFailure) -> String {
        deleteAbandoned(in: parent)
        var template = Array("\(parent)/\(prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            let cause = OutputFile.failure("write into", parent)
            throw .inputOutput("\(cause); set TMPDIR to a directory with enough space for the backup")
        }
        return String(decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// Deletes the directories left by this user's killed processes. Empty ones are skipped, since their owner may be about to lock them.
    private static func deleteAbandoned(in parent: String) {
        func names(_ path: String) -> [String] { (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? [] }
        for path in names(parent).filter({ $0.hasPrefix(prefix) }).map({ "\(parent)/\($0)" }) where !names(path).isEmpty {
            let lock = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            guard lock >= 0 else { continue }
            var status = stat()
            if fstat(lock, &status) == 0, status.st_uid == geteuid(), flock(lock, LOCK_EX | LOCK_NB) == 0 { delete(path) }
            close(lock)
        }
    }

    /// Deletes the directories and exits on SIGINT or SIGTERM. SIGHUP is not watched, so that `nohup` still works.
    private static func watchSignals() -> WatchedSignals {
        WatchedSignals([SIGINT, SIGTERM]) { number in
            paths.withLock { (all) -> Void in
                all.forEach(delete)
                _exit(128 + number)
            }
        }
    }

    /// Deletes a directory. It is renamed first, so that a command that is still running can't add files.
    package static func delete(_ path: String) {
        try? FileManager.default.removeItem(atPath: rename(path, path + ".old") == 0 ? path + ".old" : path)
    }
}
