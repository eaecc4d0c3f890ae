import DecreeClusterFile
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRows
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation

/// Downloads the ACL users from the map's replicas, in the same way as a shard is backed up: a snapshot, and then the log. So it needs no
/// majority, and no extra permissions.
struct UsersDownload {
    /// The users fetched so far. Nil until the map has been read once.
    private(set) var users: SavedUsers?
    private var slot: Slot = .none
    private let source: any BackupSource
    private let scratchPath: String

    private static let map: String = ClusterDescription.mapName
    /// The most attempts to get an up-to-date snapshot, since a replica's table may briefly lag behind its status.
    private static let attemptsMax: Int = 5

    init(_ source: any BackupSource, scratchPath: String) {
        self.source = source
        self.scratchPath = scratchPath
    }

    /// Fetches all changes that were acknowledged before `status`. Does nothing if the cluster has no map yet.
    mutating func catchUp(with status: ClusterStatus) throws {
        let status = status.includingMapAsShard
        let chosen = Slot(status.highestChosenSlot(Self.map))
        guard chosen > .none else {
            guard status.newestMap?.epoch ?? 0 > 0 else { return }
            throw ExitFailure.unavailable("no replica of the map answers, which has the users of ACL SETUSER")
        }
        for node in status.replicas(of: Self.map).map(\.node.client) where users != nil {
            while slot < chosen, try readLog(at: node) {}
        }
        for attempt in 1...Self.attemptsMax where slot < chosen {
            do { try readSnapshot(status) } catch let error as ExitFailure where error.isUnavailable && attempt < Self.attemptsMax {
                try source.pause()
            }
        }
    }

    private mutating func readLog(at node: String) throws -> Bool {
        let words = ["LOG", "READ", Self.map, String(slot.next.rawValue)]
        guard case .success(.bulk(let bytes)) = try source.ask(node, words, seconds: 5, meanwhile: {}),
            let entries = try? LogPage(bytes: bytes).entries, entries.first?.slot == slot.next
        else { return false }
        users?.adoptIfNewer(entries)
        slot = slot.advanced(by: entries.count)
        return true
    }

    private mutating func readSnapshot(_ status: ClusterStatus) throws {
        // Use a private directory, since the snapshot contains password hashes.
        try? FileManager.default.removeItem(atPath: scratchPath)
        guard mkdir(scratchPath, 0o700) == 0 else { throw OutputFile.failure("make", scratchPath) }
        defer { try? FileManager.default.removeItem(atPath: scratchPath) }
        let path = scratchPath + "/table.part"
        let download = SnapshotDownload(Self.map, of: status, askingFirst: "", to: path, source, .onRealFileSystem()) { _ in }
        let snapshot = try download.run(meanwhile: {})
        var found = users ?? SavedUsers()
        try found.adoptIfNewer(table: path)
        users = found
        slot = snapshot.slot
    }
}
