import DecreeRows

/// The keys in `lower..<upper`. A nil `upper` means no upper bound.
package struct KeyBounds: Hashable, Sendable {
    package let lower: [UInt8]
    package let upper: [UInt8]?

    package static let all = KeyBounds(lower: [], upper: nil)

    package init(lower: [UInt8], upper: [UInt8]?) {
        self.lower = lower
        self.upper = upper
    }

    package func contains(_ key: [UInt8]) -> Bool { !key.precedes(lower) && (upper.map(key.precedes) ?? true) }

    package func contains(_ other: KeyBounds) -> Bool {
        guard !other.lower.precedes(lower) else { return false }
        guard let upper else { return true }
        return other.upper.map { !upper.precedes($0) } ?? false
    }

    func overlaps(_ other: KeyBounds) -> Bool { contains(other.lower) || other.contains(lower) }

    /// Returns the non-empty parts of this range below and above `other`.
    package func subtracting(_ other: KeyBounds) -> [KeyBounds] {
        var parts: [KeyBounds] = []
        if lower.precedes(other.lower) { parts.append(KeyBounds(lower: lower, upper: contains(other.lower) ? other.lower : upper)) }
        if let end = other.upper, upper.map(end.precedes) ?? true {
            parts.append(KeyBounds(lower: end.precedes(lower) ? lower : end, upper: upper))
        }
        return parts
    }
}
