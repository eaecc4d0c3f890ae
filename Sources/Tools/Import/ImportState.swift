import DecreeRows

/// A request's position in the source. The same source yields the same requests at the same positions in every run.
struct ImportPosition: Codable, Hashable, Comparable {
    /// The index of the section of the source's data. Each file is one section, as is each scan, each repair, and the stream of changes
    /// after a server's snapshot.
    var part: Int = 0
    /// The byte offset of the key or command within that part.
    var offset: Int = 0
    /// The number of the request for that key or command, from 1.
    var index: Int = 0

    /// A placeholder position, for the idempotent requests that the import generates itself.
    static let idempotent = ImportPosition()

    static func < (left: ImportPosition, right: ImportPosition) -> Bool {
        (left.part, left.offset, left.index) < (right.part, right.offset, right.index)
    }
}

extension ImportPosition {
    var text: Bytes { Bytes(numbers: [part, offset, index].map(UInt64.init)) }

    init?(text: Bytes) {
        guard let numbers = [UInt64](text: text)?.map({ Int(clamping: $0) }), numbers.count == 3 else { return nil }
        self.init(part: numbers[0], offset: numbers[1], index: numbers[2])
    }
}

/// The saved state that an import needs in order to resume.
struct ImportState: Codable, Hashable {
    enum Phase: String, Codable {
        /// `--flush` has yet to empty the cluster.
        case flushing
        case writing
        /// All requests are done. The marker keys still have to be deleted, and the true expiry times restored.
        case finishing
        case finished
    }

    /// The point in a server's history at which its snapshot was taken.
    struct Replication: Codable, Hashable {
        let id: String
        let offset: Int
    }

    /// The cluster's shards at one time: each shard's lowest key, and the name of the marker key that records the import's progress there.
    struct Layout: Codable, Hashable {
        let lowerBounds: [Bytes]
        let markers: [Bytes]

        func shard(of key: Key) -> Int {
            var low = 0
            var high = lowerBounds.count
            while high - low > 1 {
                if case let middle = (low + high) / 2, key.precedes(lowerBounds[middle]) { high = middle } else { low = (low + high) / 2 }
            }
            return low
        }
    }

    /// A pending repair: keys may have expired in the cluster before their changes arrived. See `ExpiryRepair`.
    struct Repair: Codable, Hashable {
        /// The stream offset of the first change whose key may have already expired in the cluster. `database` is the one selected there.
        let offset: Int
        var database: Int64
        var lapseCount: Int = 0
        /// The database to select when the replication stream resumes. Set only while the repair is rewriting keys.
        var streamDatabase: Int64?
    }

    /// Advice for an import that can't continue. It warns that `--flush` also deletes the keys that did not come from a source.
    static let startOverAdvice: String =
        "begin anew, with --flush if the cluster has only this source's keys, and otherwise after --abandon"

    /// The import's random ID, which is part of its markers' names.
    let id: String
    let source: String
    let cluster: String
    /// Whether the cluster may have other keys than the source's.
    let isMerging: Bool
    var phase: Phase
    /// The address of the promoted replica that has replaced the source after a failover.
    var promotedSource: String?
    var replication: Replication?
    /// The number of completed scans. Nil unless the source forbids replication, and is scanned instead.
    var scanCount: Int?
    /// The source's slots in a Redis Cluster, read before its snapshot.
    var share: SlotOwnership?
    var hasMovedSlots: Bool?
    /// How often the source had run `MIGRATE` before its snapshot. Only for a source outside a Redis Cluster.
    var migrationCount: Int?
    /// The key that stores `ImportClaims`. `band` is the range for held expiry times that this import claimed there.
    var claimsKey: Bytes?
    var band: Range<Int64>?
    var hasLateFields: Bool?
    /// Whether the `ExpiryList` has every key with a held expiry time. Nil if the import has no such list, and so holds all expiry times.
    var listsAllHeldKeys: Bool?
    var repair: Repair?
    /// The position up to which all requests are done. `database` is the one selected there. Marker keys record any later progress.
    var done = ImportPosition()
    var database: Int64 = 0
    /// The shard layouts that the import has written under, oldest first.
    var layouts: [Layout] = []
    /// The databases in which the import may have written marker keys.
    var databases: Set<UInt8> = []
    /// Whether the import has written a marker key since the last flush. If so, missing markers mean that the cluster has lost its keys.
    var hasMarkers: Bool = false
    var hasLostKeys: Bool = false
    var holdsKeys: Bool = false
    var holdsFields: Bool = false
    /// The number of keys and commands that were skipped or failed.
    var skippedCount: Int = 0
    /// Describes a request that failed inside its transaction and stopped the import. No later run sends it again.
    var failure: String?

    var isFromServer: Bool { replication != nil || scanCount != nil }

    func hasSource(_ name: String) -> Bool { name == source || name == promotedSource }

    /// The range that this import has shifted expiry times into, or nil if it has shifted none. An import begun by release 0.3.0 has no
    /// band of its own, and uses the whole range.
    var heldRange: Range<Int64>? { holdsKeys || holdsFields ? band ?? HeldExpiryTimes.range : nil }
}
