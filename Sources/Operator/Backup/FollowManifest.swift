import ClusterFile
import Foundation
import Node
import Paxos
import Storage

/// `follow.json`, the description of one generation of a followed backup: a snapshot of each shard, and the log behind it. Fields are only ever added.
package struct FollowManifest: Codable, Hashable, Sendable {
    package struct Shard: Codable, Hashable, Sendable {
        package var name: String
        /// That of its group (`StatusDocument.Shard.genesis`).
        var genesis: String?
        /// The slot of `NAME.sqlite`. A shard that has begun during this generation has 0, and no such file.
        package var slot: UInt64 = 0
        var bytes: UInt64?
        var hash: String?
        /// `NAME.log.sqlite` counts up to here.
        package var end: UInt64 = 0
    }

    static let name: String = "follow.json"

    var cluster: String
    var version: String
    /// The generation reaches every instant between these two, in milliseconds since 1970.
    package var since: UInt64 = 0
    package var until: UInt64 = 0
    package var shards: [Shard] = []
    /// The removed shards of which nothing is missing.
    var removed: [String] = []

    static func tablePath(of shard: String, in directory: String) -> String { "\(directory)/\(shard).sqlite" }

    static func log(of shard: Shard, in directory: String, _ medium: StorageMedium) -> BackupLog {
        BackupLog(
            path: "\(directory)/\(shard.name).log.sqlite", after: Slot(shard.slot), through: Slot(shard.end), isDurable: true,
            medium: medium)
    }

    /// The finished generations in the directory of a follower, oldest first.
    static func all(in directory: String) throws(ExitFailure) -> [(directory: String, manifest: FollowManifest)] {
        var all: [(directory: String, manifest: FollowManifest)] = []
        for path in [directory] + ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).map({ "\(directory)/\($0)" }) {
            guard FileManager.default.fileExists(atPath: "\(path)/\(name)") else { continue }
            guard let data = FileManager.default.contents(atPath: "\(path)/\(name)"),
                let manifest = try? JSONDecoder().decode(FollowManifest.self, from: data), manifest.since <= manifest.until,
                manifest.shards.allSatisfy({ !$0.name.contains("/") && $0.slot <= $0.end && $0.end < Int64.max })
            else { throw .configuration("\(path)/\(name) is no description that this decree can read: move that directory away") }
            all.append((path, manifest))
        }
        return all.sorted { $0.manifest.since < $1.manifest.since }
    }

    /// Durable on return, and with it the names of the other files.
    func write(in directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        let path: String = "\(directory)/\(Self.name)"
        try fileSystem.delete(path + ".part")
        try fileSystem.write(Array((JSONText.of(self) + "\n").utf8), to: path + ".part", at: 0)
        try fileSystem.sync(path + ".part")
        try fileSystem.rename(path + ".part", to: path)
        try fileSystem.syncDirectory(directory)
    }
}
