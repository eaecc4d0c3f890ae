extension ClusterDescription {
    /// The index in `shards` of the shard that owns a key. Nil if none does.
    package func ordinal(owning key: [UInt8]) -> Int? { keyOwners.ordinal(of: key) }

    /// The error message for a key outside every range: `no shard owns 'foo': shard1 a*, shard2 b*`.
    package func unownedKeyMessage(_ key: [UInt8]) -> String {
        let shown = owners.prefix(Self.shardsShownMax).map { "\($0.name) \($0.keys.text)" }
        let hidden = owners.count - shown.count
        let ranges = shown.joined(separator: ", ") + (hidden > 0 ? ", and \(hidden) more" : "")
        return "no shard owns \(KeyText.quoted(key)): \(ranges)"
    }

    private static let shardsShownMax = 16
}
