import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeShardState

/// The prefixes that a client has given to `CLIENT TRACKING … BCAST`. None overlap, so a binary search finds a key's only match.
struct BroadcastPrefixes: Hashable {
    /// The most prefixes that one client may have. The limit is needed because each change sorts them all on the event loop, and because
    /// they do not count against any memory limit.
    private static let countMax: Int = 10_000
    private static let bytesMax: Int = 1 << 20

    /// The prefixes, in ascending byte order.
    private(set) var all: [Bytes] = []

    /// Adds prefixes, and throws if they overlap. If the set would be empty, it gets the empty prefix, which matches all keys.
    mutating func add(_ prefixes: [Bytes]) throws(RequestError) {
        let known = Set<Bytes>(all)
        let merged = prefixes.isEmpty && all.isEmpty ? [[]] : all + prefixes.filter { !known.contains($0) }
        guard merged.count <= Self.countMax, merged.reduce(0, { $0 + $1.count }) <= Self.bytesMax else {
            throw RequestError("ERR a client may track at most 10,000 prefixes, of 1 MiB together: use fewer and shorter ones")
        }
        // Comparing neighbours in sorted order is enough: if any prefix begins with another one, then so does some adjacent pair.
        let order = merged.indices.sorted { merged[$0].lexicographicallyPrecedes(merged[$1]) }
        for (shorter, longer) in zip(order, order.dropFirst()) where merged[longer].starts(with: merged[shorter]) {
            let new = String(decoding: merged[max(shorter, longer)], as: UTF8.self)
            let old = String(decoding: merged[min(shorter, longer)], as: UTF8.self)
            let (one, two, which) = min(shorter, longer) < all.count ? (new, old, "an existing") : (old, new, "another provided")
            throw RequestError(
                "ERR Prefix '\(one)' overlaps with \(which) prefix '\(two)'. Prefixes for a single client must not overlap.")
        }
        all = order.map { merged[$0] }
    }

    func matches(_ key: Key) -> Bool { index(ofPrefixOf: key) != nil }

    /// Returns the keys that match a prefix, grouped by that prefix.
    func keysGroupedByPrefix(of keys: [Key]) -> [[Key]] {
        var keysGroupedByPrefix: [Int: [Key]] = [:]
        for key in keys { if let index = index(ofPrefixOf: key) { keysGroupedByPrefix[index, default: []].append(key) } }
        return keysGroupedByPrefix.sorted { $0.key < $1.key }.map(\.value)
    }

    private func index(ofPrefixOf key: Key) -> Int? {
        let end = all.partitioningIndex { key.lexicographicallyPrecedes($0) }
        return end > 0 && key.starts(with: all[end - 1]) ? end - 1 : nil
    }
}
