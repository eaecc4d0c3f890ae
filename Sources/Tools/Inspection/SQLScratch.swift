import DecreeSQLite
import DecreeStorage
import Foundation

/// The temporary files of `decree sql` and `decree history`. Their directory is created on first use, so most queries need none.
final class SQLScratch {
    private let parent: String
    let directory: String
    private var fileCount: Int = 0

    init(in parent: String = FileManager.default.temporaryDirectory.path) {
        self.parent = parent
        directory = "\(parent)/decree-sql-\(UUID().uuidString.prefix(8))"
    }

    /// A path for a new file. Requires twice `byteCount` to be free, since a node may have its files on the same disk.
    func path(forBytes byteCount: UInt64 = 0) throws(StorageError) -> String {
        if let free = StorageEnvironment.onRealFileSystem().fileSystem.freeBytes(in: parent), free / 2 < byteCount {
            throw StorageError(.full, "\(parent) needs \(byteCount >> 19 + 1) MiB free: set TMPDIR to a directory with enough space")
        }
        guard fileCount > 0 || mkdir(directory, 0o700) == 0 else {
            let cause = String(cString: strerror(errno))
            throw StorageError(.inputOutput, "can't write to \(parent): \(cause); set TMPDIR to a writable directory")
        }
        fileCount += 1
        return "\(directory)/\(fileCount)"
    }
}
