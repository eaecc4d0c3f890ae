import DecreeNode
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding
import Foundation
import Testing

@Suite final class ReplicaFoldersTests {
    private let directory = NSTemporaryDirectory() + "decree-folders-\(UUID())"
    private let shard = ShardDescription(
        id: ShardID(name: "a"), name: "a", keys: KeyRange(lower: [], upper: nil, text: "*"), preferredLeader: nil)

    init() throws { try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true) }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func makeReplica(_ folder: String) throws {
        try FileManager.default.createDirectory(atPath: "\(directory)/\(folder)", withIntermediateDirectories: true)
        try Data([1]).write(to: URL(fileURLWithPath: "\(directory)/\(folder)/ledger.sqlite"))
    }

    @Test func atMostThreeOldReplicaFoldersAreArchivedPerShard() throws {
        for folder in ["a", "\(ReplicaPaths.quarantineFolderPrefix)0/other"] { try makeReplica(folder) }
        for count in 1...3 {
            try makeReplica("\(ReplicaPaths.quarantineFolderPrefix)\(count)/a")
            #expect(ReplicaFolders(in: directory).canQuarantine(shard) == (count < 3))
        }
    }

    /// `/proc` stands in for the volume, since it is a separate file system on every machine.
    @Test func replicaFolderOnSeparateVolumeIsNotArchived() throws {
        try FileManager.default.createSymbolicLink(atPath: directory + "/a", withDestinationPath: "/proc")
        #expect(!ReplicaFolders(in: directory).canQuarantine(shard))
    }
}
