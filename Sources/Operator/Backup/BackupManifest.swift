import ClusterFile
import Foundation
import Paxos

/// `backup.json`, the description of a backup. Beside it, the backup has one plain SQLite file for each shard. Fields are only ever added.
package struct BackupManifest: Codable, Hashable, Sendable {
    package struct Shard: Codable, Hashable, Sendable {
        package var name: String
        /// The shard's key range, as in the cluster file.
        package var keys: String
        /// The file's name, in the same directory.
        package var file: String
        /// The slot of the file's table. A restored group goes on behind it.
        package var slot: UInt64
        /// The file has the shard's log up to here. The slots behind it hold the backup's own decisions. Nil before release 0.3.0.
        package var cut: UInt64?
        package var bytes: UInt64
        /// `Checksum` of the file, 16 hexadecimal digits.
        package var hash: String
    }

    static let name = "backup.json"

    package var cluster: String
    /// When the backup was taken, in UTC and ISO 8601.
    package var takenAt: String
    /// The version of the software that took the backup.
    package var version: String
    package var shards: [Shard]

    private enum CodingKeys: String, CodingKey {
        case cluster, version, shards
        case takenAt = "taken_at"
    }

    /// The size and the hash of a shard's file. It reads the whole file, a piece at a time.
    static func measure(_ path: String) throws(ExitFailure) -> (byteCount: UInt64, hash: UInt64) {
        guard let file = FileHandle(forReadingAtPath: path) else { throw OutputFile.failure("open", path) }
        var (checksum, byteCount): (ChecksumStream, UInt64) = (ChecksumStream(), 0)
        do {
            while let piece = try file.read(upToCount: 256 << 10), !piece.isEmpty {
                checksum.add(Array(piece))
                byteCount += UInt64(piece.count)
            }
        } catch { throw .inputOutput("can't read \(path): \(error.localizedDescription)") }
        return (byteCount, checksum.checksum)
    }

    static func read(_ directory: String) throws(ExitFailure) -> BackupManifest {
        let path = "\(directory)/\(name)"
        guard let data = FileManager.default.contents(atPath: path) else {
            throw .configuration("\(path) can't be read: is \(directory) a backup, and whole?")
        }
        do {
            return try JSONDecoder().decode(BackupManifest.self, from: data)
        } catch {
            throw .configuration("\(path) is no backup's description that this decree knows: \(error)")
        }
    }
}
