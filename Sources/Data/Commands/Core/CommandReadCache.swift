/// Caches one command's reads by name. A short request can name a long value a million times. With this cache, the answer holds that value
/// in memory only once, so it can be measured and refused.
struct CommandReadCache<Name: Hashable, Value> {
    /// Caching starts once this many bytes have been read. Below that, repeated copies cost less than a dictionary.
    private static var uncachedBytesMax: Int { 1 << 20 }

    private var uncachedByteCount: Int = 0
    private var cachedValues: [Name: Value] = [:]

    /// Returns the cached value, or calls `read`, which must return the same value for the same name.
    mutating func value(of name: Name, byteCount: (Value) -> Int, read: () throws -> Value?) rethrows -> Value? {
        if let value = cachedValues[name] { return value }
        guard let value = try read() else { return nil }
        if uncachedByteCount < Self.uncachedBytesMax { uncachedByteCount += byteCount(value) } else { cachedValues[name] = value }
        return value
    }
}
