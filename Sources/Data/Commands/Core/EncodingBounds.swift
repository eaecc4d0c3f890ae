/// The parameters by which Redis chooses how it keeps a collection in memory. Here they only decide what `OBJECT ENCODING` says, on this node.
package struct EncodingBounds: Sendable {
    package static let standard = EncodingBounds()
    private static let defaults: [(name: String, value: Int64)] = [
        ("hash-max-listpack-entries", 128), ("hash-max-listpack-value", 64), ("set-max-intset-entries", 512),
        ("set-max-listpack-entries", 128), ("set-max-listpack-value", 64), ("zset-max-listpack-entries", 128),
        ("zset-max-listpack-value", 64), ("list-max-listpack-size", -2), ("list-compress-depth", 0), ("stream-node-max-bytes", 4096),
        ("stream-node-max-entries", 100),
    ]

    private(set) var values: [Int64] = defaults.map(\.value)

    /// With the names that they had before Redis 7.
    package var parameters: [(String, String)] {
        zip(Self.defaults, values).flatMap { parameter, value -> [(String, String)] in
            let older = parameter.name.replacing("listpack", with: "ziplist")
            return [(parameter.name, String(value))] + (older == parameter.name ? [] : [(older, String(value))])
        }
    }

    /// False for a parameter of another kind.
    package mutating func set(_ name: String, _ value: Int64?) -> Bool {
        let current = name.replacing("ziplist", with: "listpack")
        guard let value, let index = Self.defaults.firstIndex(where: { $0.name == current }) else { return false }
        values[index] = value
        return true
    }
}
