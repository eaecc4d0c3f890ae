/// An index for an append-only list of keys. Short lists are searched linearly: most transactions and scripts use so few keys that
/// comparing is cheaper than hashing.
package struct KeyListIndex: Sendable {
    private static let linearSearchMax: Int = 8

    private var positions: [HashedKey: Int] = [:]

    package init() {}

    @inline(__always) package func position(of wanted: Key, among count: Int, key: (Int) -> Key) -> Int? {
        count <= Self.linearSearchMax ? (0..<count).first { key($0).isSame(as: wanted) } : positions[HashedKey(wanted)]
    }

    /// Indexes the keys that were appended since the last update. A short list needs no index.
    package mutating func update(count: Int, key: (Int) -> Key) {
        guard count > Self.linearSearchMax else { return }
        for position in positions.count..<count { positions[HashedKey(key(position))] = position }
    }
}
