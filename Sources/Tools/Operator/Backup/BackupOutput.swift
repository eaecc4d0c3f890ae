import ClusterFile
import Foundation

/// Where `--out` puts a plain backup: into a new or empty directory, or with `-` into a stream.
enum BackupOutput {
    static func name(of out: String) -> String { out == StandardStream.path ? "the stream" : out }

    /// `fill` writes the backup into the directory that it gets. If that fails, `out` is left as it was.
    static func write(to out: String, _ fill: (String) throws -> Void) throws {
        guard out == StandardStream.path else { return try write(directory: out, fill) }
        let stream: StandardStream = try StandardStream.takeOutput()
        try ScratchDirectory.with { directory in
            try fill(directory)
            try TarWriter.pack(directory, into: stream)
        }
    }

    static func taken(_ out: String) -> ExitFailure {
        .configuration("\(out) is there already: a backup is never written over anything; name another place, or an empty directory")
    }

    private static func write(directory: String, _ fill: (String) throws -> Void) throws {
        let isNew: Bool = mkdir(directory, 0o755) == 0
        guard isNew || errno == EEXIST else { throw OutputFile.failure("make", directory) }
        let lock: Int32 = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw errno == ENOTDIR ? taken(directory) : OutputFile.failure("open", directory) }
        defer { close(lock) }
        // Some network file systems lock no directory.
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw ExitFailure.unavailable("another backup is being written into \(directory): name another place")
        }
        guard try names(in: directory).allSatisfy({ $0 == "lost+found" }) else { throw taken(directory) }
        guard access(directory, W_OK | X_OK) == 0 else { throw OutputFile.failure("write into", directory) }
        do { try fill(directory) } catch {
            for name in (try? names(in: directory)) ?? [] where isOfBackup(name) { unlink("\(directory)/\(name)") }
            if isNew { rmdir(directory) }
            throw error
        }
    }

    private static func names(in directory: String) throws(ExitFailure) -> [String] {
        try failing { try FileManager.default.contentsOfDirectory(atPath: directory) }
    }

    /// Another program may have put files of its own into a volume meanwhile.
    private static func isOfBackup(_ name: String) -> Bool {
        [BackupManifest.name, SavedClusterFile.name, SavedUsers.name].contains(name) || name.contains(/\.(sqlite|former|upgraded)/)
    }
}
