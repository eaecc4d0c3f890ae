package import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
package import DecreeSQLite
import DecreeStatus
package import DecreeStorage
import Foundation

/// Describes one generation of a continuous backup: a snapshot of each shard, and the log that follows it. Fields are only ever added.
///
/// `follow.json` holds the manifest as of the first round, and `RoundFiles` as of each round.
package struct GenerationManifest: Codable, Hashable, Sendable {
    package struct Shard: Codable, Hashable, Sendable {
        package var name: String
        /// The ID that distinguishes this shard's group from a restored or recreated one (`StatusDocument.Shard.genesis`).
        var genesis: String?
        /// The last slot in `NAME.sqlite`. It is 0, and there is no such file, for a shard that started during this generation.
        package var slot: UInt64 = 0
        var bytes: UInt64?
        var hash: String?
        /// The table's fingerprint, for checking its rows after the file has changed. Nil before release 0.6.0.
        var seal: TableFingerprint?
        /// The last valid slot of the log.
        package var end: UInt64 = 0
    }

    package static let name: String = "follow.json"
    /// The name that a generation's directory has while it is being deleted.
    static let deletingFolderName: String = "deleted.part"

    package var cluster: String
    var version: String
    /// The generation can restore any time from `since` to `until`, in milliseconds since 1970.
    package var since: UInt64 = 0
    package var until: UInt64 = 0
    package var shards: [Shard] = []
    /// The removed shards whose writes the backup has in full.
    var removed: [String] = []
    /// The number of the backup round. Nil for release 0.3.0, which kept logs in SQLite files and replaced `follow.json` in each round.
    var round: UInt64?
    /// The text of `cluster.yaml`. It is repeated here, since a copied directory may have an older file that lacks a split or a merge.
    var clusterFile: String?
    /// The version of `users.json`. Nil if the users are unknown.
    var usersVersion: Int?
    /// Whether the cluster restarted from older files, and so lacks the last writes of this generation.
    var isAbandoned: Bool?

    var ends: [String: UInt64] { Dictionary(shards.map { ($0.name, $0.end) }) { $1 } }

    var isValid: Bool {
        since <= until && until < Int64.max && round ?? 0 < Int64.max
            && shards.allSatisfy { !$0.name.contains("/") && $0.slot <= $0.end && $0.end < Int64.max }
    }

    /// The shard whose log contains the command.
    func shard(with command: CommandName) -> Shard? {
        shards.first {
            command.isInShard($0.name, shardCount: shards.count) && Slot($0.slot) < command.slot && command.slot <= Slot($0.end)
        }
    }

    /// Whether the restore point may lie within this generation, judging by the manifest alone.
    func mayContain(_ point: RestorePoint) -> Bool {
        switch point {
        case .end: true
        case .until(let time): since...until ~= time
        case .before(let name): shard(with: name) != nil
        }
    }

    /// The paths of the generations in a continuous backup's directory, including unfinished ones.
    static func generations(in directory: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).filter(isGeneration).sorted().map { "\(directory)/\($0)" }
    }

    static func isGeneration(_ name: String) -> Bool { name.wholeMatch(of: /\d{8}T\d{6}\.\d{3}Z/) != nil }

    package static func tablePath(of shard: String, in directory: String) -> String { "\(directory)/\(shard).sqlite" }

    func log(of shard: Shard, in directory: String, _ environment: StorageEnvironment, copyCount: @escaping () -> Int = { 0 }) -> BackupLog
    {
        let prefix = "\(directory)/\(shard.name)"
        let start = Slot(shard.slot)
        let end = Slot(shard.end)
        guard round == nil else {
            return BackupLog(segments: prefix, after: start, through: end, environment: environment, copyCount: copyCount)
        }
        return BackupLog(path: prefix + ".log.sqlite", after: start, through: end, isDurable: true, environment: environment)
    }

    /// A message about the first snapshot that is missing or has the wrong size, or nil.
    func missingSnapshotMessage(in directory: String, _ fileSystem: any StorageFileSystem) -> String? {
        for shard in shards where shard.slot > 0 {
            let path = Self.tablePath(of: shard.name, in: directory)
            guard (try? fileSystem.byteCount(of: path)) != shard.bytes else { continue }
            if shard.seal?.isOlderThanFile(path) == true { continue }
            return "\(path) is gone, or has another size"
        }
        return nil
    }

    /// Whether this manifest describes a later state of the same cluster as `former`. False if that was restored, or restarted empty.
    func continues(_ former: GenerationManifest) -> Bool {
        let begun = former.shards.filter { $0.genesis != nil }
        let kept = begun.filter { !removed.contains($0.name) }
        // Require at least one shard with the same genesis in both, since a new cluster's file may list the same shards as removed.
        return former.isAbandoned != true && begun.contains { old in shards.contains { $0.genesis == old.genesis } }
            && kept.allSatisfy { old in shards.contains { $0.name == old.name && $0.genesis == old.genesis && $0.end >= old.end } }
    }

    /// Returns the finished generations in a continuous backup's directory, oldest first. The manifest of `running` is taken from memory,
    /// since the running backup would mistake a listing of its directory for the start of a copy.
    package static func all(in directory: String, running: LogFollower? = nil) throws(ExitFailure) -> [(
        directory: String, manifest: GenerationManifest
    )] {
        var all: [(directory: String, manifest: GenerationManifest)] = []
        for path in try candidateDirectories(in: directory) {
            guard FileLookup.mayExist("\(path)/\(name)") else { continue }
            if path == running?.directory, let writtenManifest = running?.writtenManifest {
                all.append((path, writtenManifest))
            } else {
                all.append((path, try last(in: path)))
            }
        }
        return sortedOldestFirst(all)
    }

    /// Like `all(in:running:)`, but tolerates an interrupted copy of the directory, in which a generation may have its round files while
    /// its `follow.json` is missing or truncated.
    package static func all(inCopy directory: String) throws -> [(directory: String, manifest: GenerationManifest)] {
        var all: [(directory: String, manifest: GenerationManifest)] = []
        let named = generations(in: directory)
        for path in try candidateDirectories(in: directory) {
            let isListed = FileLookup.mayExist("\(path)/\(name)")
            do {
                if isListed, path == directory || !isTruncated(in: path) {
                    all.append((path, try last(in: path)))
                } else if isListed || named.contains(path),
                    let manifest = try RoundFiles(in: path, StorageEnvironment.onRealFileSystem().fileSystem).last()
                {
                    all.append((path, manifest))
                }
            } catch  where !FileLookup.mayExist(path) {
                // The running backup deleted this generation meanwhile, so skip it.
            }
        }
        return sortedOldestFirst(all)
    }

    static func isTruncated(in directory: String) -> Bool { JSONText.isTruncated(at: "\(directory)/\(name)") }

    private static func candidateDirectories(in directory: String) throws(ExitFailure) -> [String] {
        try mapToExitFailure {
            // Keep an unreadable generation, which may have the newest writes. Other unreadable folders, like `lost+found`, are not ours.
            let names = try FileLookup.names(in: directory).filter {
                isGeneration($0) || $0 != deletingFolderName && access("\(directory)/\($0)", X_OK) == 0
            }
            return [directory] + names.map { "\(directory)/\($0)" }
        }
    }

    private static func sortedOldestFirst(_ all: [(directory: String, manifest: GenerationManifest)]) -> [(
        directory: String, manifest: GenerationManifest
    )] {
        // Sorting by time misplaces a generation that started while the clocks were ahead. So order by slots, unless the nodes reused them.
        all.sorted { $0.manifest.since < $1.manifest.since }.reduce(into: []) { ordered, next in
            let first = ordered.lastIndex { $0.manifest.isAbandoned == true }.map { $0 + 1 } ?? 0
            ordered.insert(next, at: ordered[first...].firstIndex { next.manifest.precedes(before: $0.manifest) } ?? ordered.endIndex)
        }
    }

    /// The contents of `follow.json`. Nil if it can't be read.
    package static func first(in directory: String, _ fileSystem: any StorageFileSystem) -> GenerationManifest? {
        let path = "\(directory)/\(name)"
        guard let byteCount = try? fileSystem.byteCount(of: path), let bytes = try? fileSystem.read(path, at: 0, count: Int(byteCount)),
            ChecksummedJSON.isIntact(bytes),
            let manifest = try? JSONDecoder().decode(GenerationManifest.self, from: Data(bytes)), manifest.isValid
        else { return nil }
        return manifest
    }

    private static func last(in directory: String) throws(ExitFailure) -> GenerationManifest {
        let fileSystem = StorageEnvironment.onRealFileSystem().fileSystem
        // An interrupted copy may have truncated `follow.json`.
        let last = try mapToExitFailure { try RoundFiles(in: directory, fileSystem).last() }
        guard let manifest = last ?? first(in: directory, fileSystem) else {
            throw .configuration("\(directory)/\(name) is not a manifest that this decree can read: move that directory away")
        }
        return manifest
    }

    /// Whether `other` is a later generation of the same cluster, which starts from newer snapshots.
    private func precedes(before other: GenerationManifest) -> Bool {
        let slots: [(own: UInt64, other: UInt64)] = shards.filter { $0.genesis != nil }.compactMap { own in
            other.shards.first { $0.name == own.name && $0.genesis == own.genesis }.map { (own.slot, $0.slot) }
        }
        return other.continues(self) && slots.allSatisfy { $0.own <= $0.other } && slots.contains { $0.own < $0.other }
    }

    /// Writes `follow.json`. On return it is durable, and so are the names of the other files.
    package func write(in directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let path = "\(directory)/\(Self.name)"
        try fileSystem.delete(path + ".part")
        try fileSystem.write(Array((ChecksummedJSON.addingChecksum(to: JSONText.of(self)) + "\n").utf8), to: path + ".part", at: 0)
        try fileSystem.sync(path + ".part")
        try fileSystem.rename(path + ".part", to: path)
        try fileSystem.syncDirectory(directory)
    }
}
