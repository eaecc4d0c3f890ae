import Yams

/// Normalizes the YAML that templates produce: merge keys, and values that mean an absent field.
///
/// The parser and `ClusterRows` both read through this type. So the map never contains these forms, which earlier releases refuse.
enum YAMLNormalization {
    typealias Pair = (key: Yams.Node, value: Yams.Node)

    /// The maximum number of mappings that `<<` may merge. Merges can nest, so a short file could otherwise expand to billions of fields.
    static let mergedMappingsMax = 64

    static let falseWords: Set<String> = ["false", "no", "off", "none"]
    /// The fields for which no value counts as unset. An empty value there is probably an unfilled template. And earlier releases read
    /// `false` as a path, so treating it as unset would drop the protection at an upgrade.
    private static let securityFields: Set<String> = ["tls", "users", "users-file"]
    /// The fields in which words such as `no` and `none` are real values, and do not mean unset. A node may be named `no`, for example.
    private static let freeTextFields: Set<String> = ["cluster", "datacenter", "keys", "leader", "from", "into"]
    /// These fields turn something on that is off by default.
    private static let optInFields: Set<String> = [
        "drained", "removed", "http", "sentinel", "socket", "idle-timeout", "keyspace-events", "family-delimiter",
    ]

    /// Returns the mapping's own fields, and then those that `<<` merges into it. Nil if `<<` names anything but mappings, or too many.
    static func pairs(of mapping: Yams.Node.Mapping) -> [Pair]? {
        var pairs: [Pair] = []
        var seen: Set<String?> = []
        var pending = [Yams.Node.mapping(mapping)]
        var mergedCount = 0
        while let next = pending.popLast() {
            guard let fields = next.mapping, mergedCount <= mergedMappingsMax else { return nil }
            mergedCount += 1
            for (key, value) in fields {
                if key.scalar?.string == "<<" {
                    pending += value.sequence?.reversed() ?? [value]
                } else if seen.insert(key.scalar?.string).inserted {
                    pairs.append((key, value))
                }
            }
        }
        return pairs
    }

    /// Whether the value means the same as leaving the field out. Quotes make no difference, since the map's rows do not keep them.
    static func isUnset(_ value: Yams.Node, of field: String) -> Bool {
        guard let word = value.scalar?.string.lowercased() else {
            return ["witnesses", "added"].contains(field) && value.sequence?.isEmpty == true
        }
        if securityFields.contains(field) { return false }
        if word.isEmpty { return true }
        if word == "~" { return !["cluster", "datacenter", "family-delimiter"].contains(field) }
        return word == "null" ? !freeTextFields.contains(field) : optInFields.contains(field) && falseWords.contains(word)
    }

    static func isNull(_ value: Yams.Node) -> Bool { value.scalar.map { ["", "~", "null"].contains($0.string.lowercased()) } ?? false }
}
