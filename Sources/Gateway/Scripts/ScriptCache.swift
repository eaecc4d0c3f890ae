import DequeModule

/// The scripts that `EVALSHA` finds, by the hash of their source. Every node has those that any node was given since it started.
struct ScriptCache {
    /// The oldest make room for new ones.
    private static let byteCountMax = 64 << 20

    private var sources: [[UInt8]: [UInt8]] = [:]
    private var order: Deque<[UInt8]> = []
    private var byteCount = 0

    var count: Int { sources.count }

    /// In the order in which they came.
    var hashes: [[UInt8]] { Array(order) }

    /// `hash` is in lower case.
    func source(of hash: [UInt8]) -> [UInt8]? { sources[hash] }

    /// False if the script is known already.
    mutating func insert(_ source: [UInt8], hash: [UInt8]) -> Bool {
        guard sources.updateValue(source, forKey: hash) == nil else { return false }
        order.append(hash)
        byteCount += source.count
        while byteCount > Self.byteCountMax, order.count > 1, let oldest = order.popFirst() {
            byteCount -= sources.removeValue(forKey: oldest)?.count ?? 0
        }
        return true
    }

    mutating func removeAll() { self = ScriptCache() }
}
