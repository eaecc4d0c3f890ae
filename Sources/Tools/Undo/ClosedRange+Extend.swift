extension ClosedRange<UInt64>? {
    /// Makes it the smallest range that also has `value`.
    mutating func extend(to value: UInt64) {
        self = Swift.min(value, self?.lowerBound ?? value)...Swift.max(value, self?.upperBound ?? value)
    }
}
