package import DecreeClusterFile
import DecreeNodeDirectory
package import DecreePaxos
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation

/// `backup.json`, which describes a backup. Next to it is one plain SQLite file for each shard. Fields are only ever added.
package struct BackupManifest: Codable, Hashable, Sendable {
    package struct Shard: Codable, Hashable, Sendable {
        package var name: String
        /// The shard's key range, as in the cluster file.
        package var keys: String
        /// The file's name, in the same directory.
        package var file: String
        /// The last slot in the file's table. A restored group continues after it.
        package var slot: UInt64
        /// The last slot taken from the shard's log. The backup added any later ones, to settle open writes. Nil before release 0.3.0.
        package var cut: UInt64?
        package var bytes: UInt64
        /// `Checksum` of the file, 16 hexadecimal digits.
        package var hash: String
        /// The table's fingerprint, for checking its rows after the file has changed. Nil before release 0.6.0.
        var seal: TableFingerprint?

        /// Whether the file at `path` is known to be identical to the one that the backup checked. Reads the whole file.
        package func isUnchanged(_ path: String) throws(ExitFailure) -> Bool {
            // A manifest without a `seal` comes from a release that did not verify the rows, so a matching hash proves too little.
            guard seal != nil else { return false }
            return hexadecimal(try BackupManifest.sizeAndChecksum(path).hash) == hash
        }
    }

    package static let name = "backup.json"

    package var cluster: String
    /// When the backup was taken, in UTC and ISO 8601.
    package var takenAt: String
    /// The version of the software that took the backup.
    package var version: String
    package var shards: [Shard]
    /// The shards that had no majority, and whose last writes may be missing. Nil if there are none.
    package var incomplete: [String]?
    /// The version of `users.json`. With 0 there is no such file. Nil if the users are unknown, as before release 0.4.0.
    package var usersVersion: Int?
    /// The `Checksum` of the cluster file and of the users, by file name. Nil before release 0.4.0.
    var hashes: [String: String]?

    private enum CodingKeys: String, CodingKey {
        case cluster, version, shards, incomplete, hashes
        case takenAt = "taken_at"
        case usersVersion = "users_version"
    }

    package var warning: String? {
        incomplete.map { "the backup may lack the last acknowledged writes: \(NameList.text($0)) had no leader or no majority" }
    }

    /// Reads a table's whole file, and throws unless it has the rows that were backed up.
    static func requireUnchangedTable(_ path: String, bytes: UInt64?, hash: String?, _ seal: TableFingerprint?, listedIn list: String)
        throws(ExitFailure)
    {
        let found = try sizeAndChecksum(path)
        if found.byteCount == bytes, found.hash == hash.flatMap({ UInt64($0, radix: 16) }) { return }
        if let seal, seal.isOlderThanFile(path), try mapToExitFailure({ try seal.matchesRowsInFile(path) }) { return }
        throw .inputOutput(
            "\(path) is not the file that was backed up: its size or its hash differs from \(list); take another copy or backup"
                + (seal == nil ? ". If it has only got an index or a view, decree restore --salvage reads it" : ""))
    }

    /// The size and the hash of a shard's file. Reads the whole file, in chunks.
    static func sizeAndChecksum(_ path: String) throws(ExitFailure) -> (byteCount: UInt64, hash: UInt64) {
        guard access(path, R_OK) == 0 else { throw OutputFile.failure("open", path) }
        return try mapToExitFailure { try BackupTable(path: path, environment: .onRealFileSystem()).measure() }
    }

    /// Builds the manifest entry of the file `NAME.sqlite` in `directory`. Reads the whole file to hash it.
    package static func shard(_ name: String, keys: String, slot: Slot, cut: Slot?, in directory: String) throws(ExitFailure) -> Shard {
        let (byteCount, hash): (UInt64, UInt64) = try sizeAndChecksum("\(directory)/\(name).sqlite")
        return Shard(
            name: name, keys: keys, file: "\(name).sqlite", slot: slot.rawValue, cut: cut?.rawValue, bytes: byteCount,
            hash: hexadecimal(hash),
            seal: try mapToExitFailure {
                try BackupTable(path: "\(directory)/\(name).sqlite", environment: .onRealFileSystem()).readFingerprint()
            })
    }

    /// Writes the users and the manifest. Call this last: a directory is not a backup until it has a manifest.
    package func write(in directory: String, users: SavedUsers?) throws(ExitFailure) {
        var manifest = self
        manifest.usersVersion = users?.version
        if let users, users.version > 0 { try users.write(in: directory) }
        var hashes: [String: String] = [:]
        for file in [SavedClusterFile.name, SavedUsers.name] where FileManager.default.fileExists(atPath: "\(directory)/\(file)") {
            hashes[file] = hexadecimal(try Self.sizeAndChecksum("\(directory)/\(file)").hash)
        }
        manifest.hashes = hashes
        try OutputFile.write(ChecksummedJSON.addingChecksum(to: JSONText.of(manifest)) + "\n", to: "\(directory)/\(Self.name)")
    }

    func checkHash(of file: String, in directory: String) throws(ExitFailure) {
        guard let hash = hashes?[file], hash != hexadecimal(try Self.sizeAndChecksum("\(directory)/\(file)").hash) else { return }
        throw .inputOutput(
            "\(directory)/\(file) is not the file that was backed up: if you have changed it, take its hash and the checksum out of \(Self.name)"
        )
    }

    package static func read(_ directory: String) throws(ExitFailure) -> BackupManifest {
        let path = "\(directory)/\(name)"
        guard let data = FileManager.default.contents(atPath: path) else {
            throw .configuration("\(path) can't be read: is \(directory) a complete backup?")
        }
        guard ChecksummedJSON.isIntact(data) else {
            throw .inputOutput("\(path) does not match its checksum: take another backup or, if you have edited it, take the checksum out")
        }
        let manifest: BackupManifest
        do { manifest = try JSONDecoder().decode(BackupManifest.self, from: data) } catch {
            throw .configuration("\(path) is not a backup manifest that this decree knows: \(error)")
        }
        if let shard = manifest.shards.first(where: { ($0.file + $0.name).contains("/") }) {
            throw .configuration("\(directory): '\(shard.file)' is not the name of a file in it")
        }
        return manifest
    }
}
