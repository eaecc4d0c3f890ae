import DecreeClient
import DecreeClusterFile
import DecreeStorage
import Foundation

/// Where `--out` puts a plain backup: into a new or empty directory, or with `-` into a stream.
enum BackupOutput {
    static func name(of out: String) -> String { out == StandardStream.path ? "the stream" : out }

    /// `fill` writes the backup into the directory that it gets. If that fails, `out` is left as it was.
    static func write(to out: String, _ fill: (String) throws -> Void) throws {
        guard out == StandardStream.path else { return try write(directory: out, fill) }
        let stream = try StandardStream.reserveOutput()
        try ScratchDirectory.with { directory in
            try fill(directory)
            try TarWriter.pack(directory, into: stream)
        }
    }

    static func alreadyExistsFailure(_ out: String) -> ExitFailure {
        .configuration("\(out) is there already: a backup never overwrites anything; name another path, or an empty directory")
    }

    private static func write(directory: String, _ fill: (String) throws -> Void) throws {
        let isNew = mkdir(directory, 0o750) == 0
        guard isNew || errno == EEXIST else { throw OutputFile.failure("make", directory) }
        if isNew { try OutputFile.syncParent(ofDirectory: directory) }
        let lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw errno == ENOTDIR ? alreadyExistsFailure(directory) : OutputFile.failure("open", directory) }
        defer { close(lock) }
        // Some network file systems can't lock a directory.
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw ExitFailure.unavailable("another backup is being written into \(directory): name another place")
        }
        guard
            try names(in: directory).allSatisfy({ $0 == "lost+found" || MacMetadata.matches($0) || $0.hasPrefix(ScratchDirectory.prefix) })
        else {
            throw alreadyExistsFailure(directory)
        }
        guard access(directory, W_OK | X_OK) == 0 else { throw OutputFile.failure("write into", directory) }
        do { try writeViaScratchDirectory(in: directory, fill) } catch {
            if isNew { rmdir(directory) }
            throw error
        }
    }

    /// Builds the files in a scratch directory, so that a killed run does not block the next one.
    private static func writeViaScratchDirectory(in directory: String, _ fill: (String) throws -> Void) throws {
        let fileSystem = StorageEnvironment.onRealFileSystem().fileSystem
        try ScratchDirectory.with(in: directory) { scratch in
            do throws(ExitFailure) { try mapToExitFailure { try fill(scratch) } } catch {
                guard error == .inputOutput(error.description) else { throw error }
                throw ExitFailure.inputOutput(error.description.replacing(scratch, with: directory))
            }
            let all = try names(in: scratch)
            guard Set(try names(in: directory)).isDisjoint(with: all) else { throw alreadyExistsFailure(directory) }
            try mapToExitFailure {
                for group in [all.filter { $0 != BackupManifest.name }, [BackupManifest.name]] {
                    for name in group { try fileSystem.rename("\(scratch)/\(name)", to: "\(directory)/\(name)") }
                    try fileSystem.syncDirectory(directory)
                }
            }
        }
    }

    private static func names(in directory: String) throws(ExitFailure) -> [String] {
        try mapToExitFailure { try FileManager.default.contentsOfDirectory(atPath: directory) }
    }
}
