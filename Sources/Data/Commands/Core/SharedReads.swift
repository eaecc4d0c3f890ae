/// The results of one command's reads, by name. A short request can name a long value a million times. Its answer then holds the value's
/// memory once, and can be measured and refused.
struct SharedReads<Name: Hashable, Value> {
    /// Up to here, copies cost less than a dictionary.
    private static var copiedBytesMax: Int { 1 << 20 }

    private var copiedBytes: Int = 0
    private var known: [Name: Value] = [:]

    /// `read` has to give the same value for the same name.
    mutating func value(of name: Name, byteCount: (Value) -> Int, read: () throws -> Value?) rethrows -> Value? {
        if let value = known[name] { return value }
        guard let value = try read() else { return nil }
        if copiedBytes < Self.copiedBytesMax { copiedBytes += byteCount(value) } else { known[name] = value }
        return value
    }
}
