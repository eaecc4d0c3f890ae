import DecreeClusterFile
import DecreeHashing

/// A source's hash slots in a Redis Cluster, and the other primaries, parsed from `CLUSTER NODES`.
struct SlotOwnership: Codable, Hashable {
    struct Primary: Codable, Hashable {
        let address: String
        let slots: [ClosedRange<Int>]
        /// The hostname that the primary announces besides its address.
        var hostname: String?
    }

    /// The hash slots of the source, or of its primary if it is a replica.
    private(set) var slots: [ClosedRange<Int>] = []
    /// The other primaries that have slots.
    private(set) var others: [Primary] = []
    /// The source itself, or its primary if it is a replica. Nil if that node has no hash slots.
    private(set) var own: Primary?
    var isMigrating: Bool = false
    /// The source's node ID in the Redis Cluster.
    let node: String
    /// The IDs of all nodes.
    let nodes: [String]

    var primaries: [Primary] { others + (own.map { [$0] } ?? []) }

    /// Parses `CLUSTER NODES`: `id host:port@bus,hostname flags primary ping pong epoch link slots…`. Brackets mark a migrating slot.
    init?(nodes text: String) {
        let lines = text.split(whereSeparator: \.isNewline).map { $0.split(separator: " ") }
        guard lines.allSatisfy({ $0.count >= 8 }), let own = lines.first(where: { $0[2].split(separator: ",").contains("myself") }) else {
            return nil
        }
        node = String(own[0])
        nodes = lines.map { String($0[0]) }
        isMigrating = own[8...].contains { $0.hasPrefix("[") }
        for line in lines {
            let words = line[8...].filter { !$0.hasPrefix("[") }
            let ranges = words.compactMap(Self.range)
            guard ranges.count == words.count else { return nil }
            guard !ranges.isEmpty else { continue }
            let hostname = line[1].split(separator: ",").dropFirst().first { !$0.contains("=") }
            let primary = Primary(
                address: String(line[1].prefix { $0 != "@" }), slots: ranges, hostname: hostname.map(String.init))
            if line[0] == own[0] || line[0] == own[3] {
                slots += ranges
                self.own = primary
            } else {
                others.append(primary)
            }
        }
    }

    private static func range(_ word: Substring) -> ClosedRange<Int>? {
        let ends = word.split(separator: "-").map { Int($0) }
        guard case let first?? = ends.first, case let last?? = ends.last, first <= last, last < HashSlot.count else { return nil }
        return first...last
    }

    static func list(_ primaries: [Primary]) -> String { primaries.map(\.address).sorted().joined(separator: ", ") }

    /// The error for hash slots that moved during an import. The old primary's import deletes a moved key and the new primary's import
    /// creates it, in any order, so the key may be lost.
    static func slotsMovedFailure(at source: String) -> ExitFailure {
        .configuration(
            "slots of a Redis Cluster have moved to or from \(source), so keys may be missing. "
                + "Let the resharding end, --abandon the imports of all primaries, and begin anew. Rewrite an AOF first")
    }
}
