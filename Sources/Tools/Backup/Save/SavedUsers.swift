package import DecreeClusterFile
import DecreeGateway
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation

/// The changes made with `ACL SETUSER` and `ACL DELUSER`, as saved in a backup. They include password hashes, so only the owner may read
/// the file.
package struct SavedUsers {
    private var changes = ACLUserChanges()

    package static let name: String = "users.json"

    /// The version of the changes. 0 if no user has ever been changed.
    var version: Int { changes.version }
    package var names: [String] { changes.changedUserNames }

    package init() {}

    init(text: String, from path: String) throws(ExitFailure) { try adoptIfNewer(text, from: path) }

    /// Reads the file of a backup or of a node's map.
    package init(in directory: String, named name: String = SavedUsers.name) throws(ExitFailure) {
        let path = "\(directory)/\(name)"
        guard let text = try? FileText.read(path) else {
            throw .inputOutput(
                "can't read \(path), which has the users of ACL SETUSER: run this as its owner, or see \"Users in backups\" in docs/security.md"
            )
        }
        try adoptIfNewer(text, from: path)
    }

    /// The newest users of a continuous backup.
    package init(generation directory: String) throws(ExitFailure) {
        try self.init(in: directory, named: Self.name(ofVersion: Self.newestVersion(inGeneration: directory) ?? 0))
    }

    /// The name of the users' file in a generation. Each version gets a new name, since rclone deletes its copy of a file that is replaced
    /// during the upload.
    package static func name(ofVersion version: Int) -> String { "users.\(version).json" }

    static func newestVersion(inGeneration directory: String) -> Int? {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        let versions: [Int] = names.filter { $0.hasPrefix("users.") && $0.hasSuffix(".json") }.compactMap {
            Int($0.split(separator: ".")[1])
        }
        return versions.sorted().last { !JSONText.isTruncated(at: "\(directory)/\(name(ofVersion: $0))") }
    }

    /// Reads the users of a backup, which is a directory or a single file. Nil if the backup did not record them.
    package init?(backup path: String) throws {
        var isDirectory: ObjCBool = false
        if FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory), isDirectory.boolValue {
            let manifest = try BackupManifest.read(path)
            guard let version = manifest.usersVersion else { return nil }
            guard version > 0 else { return }
            changes = try SavedUsers(in: path).changes
            try manifest.checkHash(of: Self.name, in: path)
        } else {
            guard let text = try StoredACLUsers.json(inBackup: path) else { return nil }
            try adoptIfNewer(text, from: path)
        }
    }

    /// Reads the newest users from stopped nodes: from their `users.json`, which may be a second behind, and from their replicas of the
    /// map. Nil if no node has a map folder.
    package init?(nodes directories: [String], report: (String) -> Void) throws {
        let folders = directories.map { "\($0)/\(ClusterDescription.mapName)" }
        guard folders.contains(where: { FileLookup.mayExist($0) }) else { return nil }
        for folder in folders where FileLookup.mayExist("\(folder)/\(Self.name)") {
            adoptIfNewer(try SavedUsers(in: folder).changes)
        }
        for path in directories.map({ "\($0)/\(ReplicaPaths.mapFolder)" }) where ReplicaPaths.isReplica(path) {
            do {
                let replica = try StoredReplica(directory: path)
                try adoptIfNewer(table: replica.tablePath)
                try replica.log.forEachEntryBatch { adoptIfNewer($0) }
            } catch { report("the last change of the users may be missing: \(error)") }
        }
    }

    /// Adopts the users in a table of the map, if they are newer.
    mutating func adoptIfNewer(table path: String) throws {
        if let text = try StoredACLUsers.json(inClusterMapTable: path) { try adoptIfNewer(text, from: path) }
    }

    /// Takes the users from these entries of the map's log, if they are newer than the current ones.
    mutating func adoptIfNewer(_ entries: [SlottedEntry]) {
        for text in StoredACLUsers.jsonWriteAttempts(in: entries) {
            if let next = try? JSONDecoder().decode(ACLUserChanges.self, from: Data(text.utf8)) { adoptIfNewer(next) }
        }
    }

    private mutating func adoptIfNewer(_ text: String, from path: String) throws(ExitFailure) {
        guard ChecksummedJSON.isIntact(text.utf8), let next = try? JSONDecoder().decode(ACLUserChanges.self, from: Data(text.utf8)) else {
            throw .inputOutput(
                "\(path) can't be read as the users of ACL SETUSER: take that file from another backup or node. In a node's directory, you may rename it instead"
            )
        }
        adoptIfNewer(next)
    }

    private mutating func adoptIfNewer(_ next: ACLUserChanges) { if next.version > version { changes = next } }

    package func write(in directory: String, named name: String = SavedUsers.name) throws(ExitFailure) {
        let file = try OutputFile("\(directory)/\(name)", mode: names.isEmpty ? 0o640 : 0o600)
        try file.write(Array(ChecksummedJSON.addingChecksum(to: JSONText.of(changes)).utf8))
        try file.finish()
    }

    package func write(intoFile path: String) throws {
        guard names.isEmpty || chmod(path, 0o600) == 0 else { throw OutputFile.failure("protect", path) }
        try StoredACLUsers.add(ChecksummedJSON.addingChecksum(to: JSONText.of(changes)), toBackup: path)
    }
}
