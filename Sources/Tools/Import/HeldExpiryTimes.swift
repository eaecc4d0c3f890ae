import DecreeRows

/// Shifts expiry times far into the future while an import runs. A shifted time is *held*, and shifting it back *releases* it.
///
/// The copy lags behind its source, so a key could expire in the cluster before the command that extends its TTL arrives. An import that
/// replays commands therefore moves each time into a range that is thousands of years ahead, and moves it back when it ends. Meanwhile the
/// source's own deletions remove expired keys. Concurrent imports use different *bands* of that range, so that each can recognize its own
/// times. `ExpiryList` exempts the times that are far away.
final class HeldExpiryTimes {
    /// The range of all held times, in milliseconds since 1970. It ends before the year 9999, which applications use for "never".
    static let range: Range<Int64> = (160 << 40)..<(224 << 40)
    /// The width of one import's range of held times. It fits true times up to the year 2109, and later times are not shifted.
    private static let bandWidth: Int64 = 1 << 42
    static let bands: [Range<Int64>] = stride(from: range.lowerBound, to: range.upperBound, by: Int(bandWidth)).map { $0..<$0 + bandWidth }

    /// Does what `HPEXPIREAT key time GT|LT FIELDS count field…` does, but compares the true times instead of the held ones.
    static let conditionalFieldExpiryScript: String = """
        local function released(time)
          if time == -1 then return math.huge end
          if time >= \(range.lowerBound) and time < \(range.upperBound) then return (time - \(range.lowerBound)) % \(bandWidth) end
          return time
        end
        local new, condition = released(tonumber(ARGV[1])), string.upper(ARGV[2])
        for index = 5, #ARGV do
          local old = released(redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[index])[1])
          if condition == 'GT' and new > old or condition == 'LT' and new < old then
            redis.call('HPEXPIREAT', KEYS[1], ARGV[1], 'FIELDS', 1, ARGV[index])
          end
        end
        """

    let holdsExpiryTimes: Bool
    var band: Range<Int64> = HeldExpiryTimes.bands[0]
    /// Whether some hash field expires after the year 2109. Its time was not shifted, so it wrongly compares as earlier than held times.
    var hasLateFields: Bool = false
    private(set) var hasHeldKeys: Bool = false
    private(set) var hasHeldFields: Bool = false

    init(holdsExpiryTimes: Bool) { self.holdsExpiryTimes = holdsExpiryTimes }

    /// Returns the argument to write for `time`, shifted into the band if times are held. Both are in milliseconds since 1970.
    func expiryArgument(_ time: Int64, isForField: Bool = false) -> Bytes {
        guard holdsExpiryTimes else { return Bytes(word: max(time, 1)) }
        guard time < band.count else {
            if isForField, time < Self.range.upperBound { hasLateFields = true }
            // Clamp an unshifted time that falls into the range of held times, so that it is not mistaken for a held time.
            return Bytes(word: Self.range ~= time ? Self.range.lowerBound - 1 : time)
        }
        if isForField { hasHeldFields = true } else { hasHeldKeys = true }
        return Bytes(word: max(time, 1) + band.lowerBound)
    }

    static func trueTime(_ time: Int64) -> Int64 { range ~= time ? (time - range.lowerBound) % bandWidth : time }
}
