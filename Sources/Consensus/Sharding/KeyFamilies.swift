/// Groups keys into families: keys with the same prefix, up to and including the first delimiter. A split never divides a family.
package struct KeyFamilies: Hashable, Sendable {
    /// The bytes that end a family's prefix. Empty if each key is its own family.
    private let delimiter: [UInt8]

    package init(delimiter: String = "") { self.delimiter = Array(delimiter.utf8) }

    /// The smallest possible key in the family of `key`. A key without the delimiter is its own family.
    package func start(of key: [UInt8]) -> [UInt8] {
        guard !delimiter.isEmpty, let place = key.indices.first(where: { key[$0...].starts(with: delimiter) }) else { return key }
        return Array(key[..<(place + delimiter.count)])
    }

    /// Returns the shortest key at which to split `keys` into halves of roughly equal size, without dividing a family. Nil if there are
    /// fewer than two families.
    package func balancedSplitKey(of keys: [(key: [UInt8], byteCount: Double)]) -> [UInt8]? {
        let sizes = Dictionary(keys.map { (start(of: $0.key), $0.byteCount) }, uniquingKeysWith: +)
        let families = sizes.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        guard families.count > 1 else { return nil }
        let half = families.reduce(0) { $0 + $1.value } / 2
        var place = 1
        var before = families[0].value
        while place < families.count - 1, before + families[place].value / 2 < half {
            before += families[place].value
            place += 1
        }
        let common = zip(families[place - 1].key, families[place].key).prefix { $0 == $1 }.count
        return Array(families[place].key.prefix(common + 1))
    }
}

extension ClusterDescription {
    func validateFamilies() throws(ClusterProblem) {
        for shard in owners where shard.source != nil && !history.isMergeTarget(shard) {
            let start = settings.families.start(of: shard.keys.lower)
            guard start != shard.keys.lower else { continue }
            throw ClusterProblem(
                field: "shards.\(shard.name).keys",
                text: "a split at \(KeyText.quoted(shard.keys.lower)) divides a family of keys: split at \(KeyText.quoted(start))")
        }
    }
}
