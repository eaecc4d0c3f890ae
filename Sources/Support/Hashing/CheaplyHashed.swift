/// A dictionary or set key that is hashed without SipHash, which takes 150 instructions for a number, and 30 for each byte of an array.
/// This is safe from hash flooding, since no client can choose `hashedBits`.
@usableFromInline package protocol CheaplyHashed: Hashable {
    var hashedBits: UInt64 { get }
}

extension CheaplyHashed {
    @inlinable package func hash(into hasher: inout Hasher) { hasher.combine(hashedBits) }

    /// `Dictionary` and `Set` call this requirement of `Hashable`. Without it they would fall back on `hash(into:)`.
    @inlinable package func _rawHashValue(seed: Int) -> Int {
        let product = (hashedBits ^ UInt64(truncatingIfNeeded: seed)).multipliedFullWidth(by: 0x9E37_79B9_7F4A_7C15)
        return Int(truncatingIfNeeded: product.high ^ product.low)
    }
}
