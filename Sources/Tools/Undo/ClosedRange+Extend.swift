extension ClosedRange<UInt64>? {
    /// Extends the range just enough to include `value`.
    mutating func extend(to value: UInt64) {
        self = Swift.min(value, self?.lowerBound ?? value)...Swift.max(value, self?.upperBound ?? value)
    }
}
