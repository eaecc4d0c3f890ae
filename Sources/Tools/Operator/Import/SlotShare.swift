import ClusterFile
import Rows

/// The part of a Redis Cluster that a source has, as `CLUSTER NODES` describes it.
struct SlotShare: Codable, Hashable {
    struct Primary: Codable, Hashable {
        let address: String
        let slots: [ClosedRange<Int>]
    }

    private static let slotCount: Int = 16384

    /// The hash slots of the source, or of its primary if it is a replica.
    private(set) var slots: [ClosedRange<Int>] = []
    /// The other primaries that have slots.
    private(set) var others: [Primary] = []
    var isMigrating: Bool = false
    /// The ID of the source.
    let node: String
    /// The IDs of all nodes.
    let nodes: [String]

    /// A line is `id host:port@bus flags primary ping pong epoch link slots…`. A slot that migrates stands in brackets.
    init?(nodes text: String) {
        let lines: [[Substring]] = text.split(whereSeparator: \.isNewline).map { $0.split(separator: " ") }
        guard lines.allSatisfy({ $0.count >= 8 }), let own = lines.first(where: { $0[2].split(separator: ",").contains("myself") }) else {
            return nil
        }
        node = String(own[0])
        nodes = lines.map { String($0[0]) }
        isMigrating = own[8...].contains { $0.hasPrefix("[") }
        for line in lines {
            let words: [Substring] = line[8...].filter { !$0.hasPrefix("[") }
            let ranges: [ClosedRange<Int>] = words.compactMap(Self.range)
            guard ranges.count == words.count else { return nil }
            if line[0] == own[0] || line[0] == own[3] {
                slots += ranges
            } else if !ranges.isEmpty {
                others.append(Primary(address: String(line[1].prefix { $0 != "@" }), slots: ranges))
            }
        }
    }

    private static func range(_ word: Substring) -> ClosedRange<Int>? {
        let ends: [Int?] = word.split(separator: "-").map { Int($0) }
        guard case let first?? = ends.first, case let last?? = ends.last, first <= last, last < slotCount else { return nil }
        return first...last
    }

    static func list(_ primaries: [Primary]) -> String { primaries.map(\.address).sorted().joined(separator: ", ") }

    /// The former owner of a key deletes it, and the new owner creates it. Their imports write these two changes in any order.
    static func moved(at source: String) -> ExitFailure {
        .configuration(
            "slots of a Redis Cluster have moved to or from \(source), so keys may be missing. "
                + "Let the resharding end, --abandon the imports of all primaries, and begin anew. Rewrite an AOF first")
    }

    /// The CRC-16 (XMODEM) of the key, or of its hash tag.
    static func slot(of key: Bytes) -> Int {
        var hashed: ArraySlice<UInt8> = key[...]
        if let open = key.firstIndex(of: UInt8(ascii: "{")), let close = key[open...].firstIndex(of: UInt8(ascii: "}")), close > open + 1 {
            hashed = key[open + 1..<close]
        }
        var sum: UInt16 = 0
        for byte in hashed {
            sum ^= UInt16(byte) << 8
            for _ in 0..<8 { sum = sum >= 0x8000 ? (sum << 1) ^ 0x1021 : sum << 1 }
        }
        return Int(sum) % slotCount
    }
}
