import Rows

/// Expiry times as an import writes them.
///
/// A copy lags behind its source. A key that expired here by the clock could miss the command that extends its TTL there. So an import with
/// commands moves each time into a range that is thousands of years ahead, and moves it back at its end. Meanwhile the source's own deletions
/// remove what expires.
final class HeldTimes {
    static let distance: Int64 = 160 << 40
    /// It has room for the times up to the year 4199, and ends before 9999, which applications use for "never".
    static let range: Range<Int64> = distance..<distance + 1 << 46

    private let isHolding: Bool
    private(set) var hasHeldKeys: Bool = false
    private(set) var hasHeldFields: Bool = false

    init(isHolding: Bool) { self.isHolding = isHolding }

    /// Both are in milliseconds since 1970.
    func word(_ time: Int64, isOfField: Bool = false) -> Bytes {
        guard isHolding, time < Self.range.count else {
            // No time of the source may look like a held one.
            return Bytes(word: isHolding && Self.range ~= time ? Self.distance - 1 : max(time, 1))
        }
        if isOfField { hasHeldFields = true } else { hasHeldKeys = true }
        return Bytes(word: max(time, 1) + Self.distance)
    }

    static func released(_ time: Int64) -> Int64 { range ~= time ? time - distance : time }
}
