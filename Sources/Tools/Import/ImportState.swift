import DecreeRows

/// Where a request comes from. The same source gives the same requests at the same positions in every run.
struct ImportPosition: Codable, Hashable, Comparable {
    /// Counts the source's files. The changes of a running server come after its snapshot. Each scan and each repair is a part too.
    var part: Int = 0
    /// Of the key or the command in that part.
    var offset: Int = 0
    /// Counts the requests for that key or command, from 1.
    var index: Int = 0

    /// Marks a request that is the import's own, and bears being sent twice.
    static let repeatable = ImportPosition()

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

/// What an import has to know when it is run again.
struct ImportState: Codable, Hashable {
    enum Phase: String, Codable {
        /// `--flush` has yet to empty the cluster.
        case flushing
        case writing
        /// All requests are done. The markers and the held times are left.
        case finishing
        case finished
    }

    /// The point in a server's history at which its snapshot was taken.
    struct Replication: Codable, Hashable {
        let id: String
        let offset: Int
    }

    /// The shards of the cluster at one time. Each has the name of a marker within its keys.
    struct Layout: Codable, Hashable {
        let lowerBounds: [Bytes]
        let markers: [Bytes]

        func shard(of key: Key) -> Int {
            var low: Int = 0
            var high: Int = lowerBounds.count
            while high - low > 1 {
                if case let middle = (low + high) / 2, key.precedes(lowerBounds[middle]) { high = middle } else { low = (low + high) / 2 }
            }
            return low
        }
    }

    /// Keys may have expired in the cluster before their changes came. See `ExpiryRepair`.
    struct Repair: Codable, Hashable {
        /// The offset of the first change that may have missed its key, and the database that is selected there.
        let offset: Int
        var database: Int64
        var lapseCount: Int = 0
        /// While keys are written again, the database with which the stream continues.
        var streamDatabase: Int64?
    }

    /// Advice for an import that can't go on. `--flush` would also delete keys that no source has.
    static let beginAnew: String = "begin anew, with --flush if the cluster has only this source's keys, and otherwise after --abandon"

    /// Part of the markers' names.
    let id: String
    let source: String
    let cluster: String
    /// The cluster may have other keys than the source's.
    let isMerging: Bool
    var phase: Phase
    /// The promoted replica that has taken the source's place.
    var promotedSource: String?
    var replication: Replication?
    /// How many scans have ended, if the source takes no replica.
    var scanCount: Int?
    /// What the source had of a Redis Cluster before its snapshot.
    var share: SlotShare?
    var hasMovedSlots: Bool?
    /// The `migrationCount` of a source outside a Redis Cluster, before its snapshot.
    var migrationCount: Int?
    /// The key of `ImportClaims`, and the band that the import has got there.
    var claimsKey: Bytes?
    var band: Range<Int64>?
    var hasLateFields: Bool?
    /// Whether the `ExpiryList` has all keys with held times. Nil for an import without that list, which holds every time.
    var listsAllHeldKeys: Bool?
    var repair: Repair?
    /// All requests up to here are done, and `database` is selected there. The markers say which later ones are.
    var done = ImportPosition()
    var database: Int64 = 0
    /// The newest is the last.
    var layouts: [Layout] = []
    /// Those that may have markers.
    var databases: Set<UInt8> = []
    /// Whether a marker has to be in the cluster.
    var hasMarkers: Bool = false
    var hasLostKeys: Bool = false
    var holdsKeys: Bool = false
    var holdsFields: Bool = false
    /// Keys and commands that were left out, or have failed.
    var skippedCount: Int = 0
    /// A request that has failed within its transaction, and has stopped the import. No later run meets it again.
    var failure: String?

    var isOfServer: Bool { replication != nil || scanCount != nil }

    func isOf(_ name: String) -> Bool { name == source || name == promotedSource }

    /// Nil if no time is held. An import that release 0.3.0 has begun has no claim, and uses all bands as one.
    var heldRange: Range<Int64>? { holdsKeys || holdsFields ? band ?? HeldTimes.range : nil }
}
