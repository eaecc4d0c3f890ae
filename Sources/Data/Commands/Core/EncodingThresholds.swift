/// The parameters by which Redis chooses a collection's in-memory encoding. Here they affect only `OBJECT ENCODING`, and only on this node.
package struct EncodingThresholds: Sendable {
    package static let standard = EncodingThresholds()
    private static let defaults: [(name: String, value: Int64)] = [
        ("hash-max-listpack-entries", 128), ("hash-max-listpack-value", 64), ("set-max-intset-entries", 512),
        ("set-max-listpack-entries", 128), ("set-max-listpack-value", 64), ("zset-max-listpack-entries", 128),
        ("zset-max-listpack-value", 64), ("list-max-listpack-size", -2), ("list-compress-depth", 0), ("stream-node-max-bytes", 4096),
        ("stream-node-max-entries", 100),
    ]

    private(set) var values: [Int64] = defaults.map(\.value)

    /// The parameters' names and values, including their aliases from before Redis 7.
    package var parameters: [(String, String)] {
        zip(Self.defaults, values).flatMap { parameter, value -> [(String, String)] in
            let older = parameter.name.replacing("listpack", with: "ziplist")
            return [(parameter.name, String(value))] + (older == parameter.name ? [] : [(older, String(value))])
        }
    }

    /// Sets a parameter. Returns false if `name` is not one of these parameters, or `value` is nil.
    package mutating func set(_ name: String, _ value: Int64?) -> Bool {
        let current = name.replacing("ziplist", with: "listpack")
        guard let value, let index = Self.defaults.firstIndex(where: { $0.name == current }) else { return false }
        values[index] = value
        return true
    }
}
