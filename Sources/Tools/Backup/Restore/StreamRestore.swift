package import DecreeClusterFile
import DecreeStorage
import Foundation

/// `decree restore --from - --data DIR`. It unpacks the stream in the node's directory, which may be the only place with enough free space.
package enum StreamRestore {
    /// `prepare` gets the path of the unpacked backup. If that or the stream fails, the directory is left as it was.
    package static func run(into directory: String, salvages: Bool, prepare: (String) throws -> NodeRestore) throws(ExitFailure) {
        let stream = try StandardStream.input()
        try RestorePlan.requireEmptyDirectory(directory)
        let restore = try mapToExitFailure { try unpack(stream, in: directory, salvages: salvages, prepare) }
        defer { deleteFiles(in: directory) }
        try restore.run()
    }

    static func deleteFiles(in directory: String) { try? FileManager.default.removeItem(atPath: folder(in: directory)) }

    private static func folder(in directory: String) -> String { "\(directory)/\(UnfinishedRestoreMarker.streamedBackupFolderName)" }

    private static func unpack(_ stream: StandardStream, in directory: String, salvages: Bool, _ prepare: (String) throws -> NodeRestore)
        throws
        -> NodeRestore
    {
        let isNew = !FileLookup.mayExist(directory)
        let wasMarked = UnfinishedRestoreMarker.exists(in: directory)
        let lock = try NodeDirectoryLock(directory: directory)
        defer { lock.release() }
        let mark = try UnfinishedRestoreMarker(directory: directory)
        deleteFiles(in: directory)
        do {
            guard mkdir(folder(in: directory), 0o700) == 0 else { throw OutputFile.failure("make", folder(in: directory)) }
            return try prepare(try TarReader.unpack(stream, into: folder(in: directory), salvages: salvages))
        } catch {
            deleteFiles(in: directory)
            guard !wasMarked else { throw error }
            try? mark.remove()
            unlink("\(directory)/LOCK")
            if isNew { rmdir(directory) }
            throw error
        }
    }
}
