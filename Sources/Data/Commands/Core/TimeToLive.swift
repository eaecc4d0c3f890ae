import DecreeRows

/// The TTL that a command gives to a key or to a field.
package enum TimeToLive: Hashable, Sendable {
    case unlimited
    /// The key keeps its current TTL.
    case unchanged
    /// Milliseconds of log time, relative to the command. If this is 0 or less, the key is deleted immediately.
    case milliseconds(Int64)
    /// The key or field expires at this time, in milliseconds since 1970.
    case until(Int64)

    /// Returns the expiry of a key written at `time`, or nil if it would already have expired.
    func expiry(at time: UInt64) -> Expiry? {
        switch self {
        case .unlimited: return .never
        case .unchanged: return .unchanged
        case .milliseconds(let span):
            guard span > 0 else { return nil }
            return .at(min(time &+ UInt64(span), Self.expiryTimeMax))
        case .until(let instant): return instant > 0 && UInt64(instant) > time ? .at(UInt64(instant)) : nil
        }
    }

    /// Converts a relative TTL to a time since 1970, for a command that runs at `time`.
    func withAbsoluteExpiry(at time: UInt64) -> TimeToLive {
        guard case .milliseconds(let span) = self else { return self }
        let (sum, overflows) = Int64(clamping: time).addingReportingOverflow(span)
        return .until(overflows ? .max : sum)
    }

    /// The latest expiry time that fits in SQLite's signed integers.
    private static let expiryTimeMax = UInt64(Int64.max)

    /// Returns the TTL as an option of `SET` or `GETEX`.
    func commandWords(unlimited: CommandText = "") -> CommandText {
        switch self {
        case .unlimited: unlimited
        case .unchanged: "KEEPTTL"
        case .milliseconds(let span): "PX \(span)"
        case .until(let instant): "PXAT \(instant)"
        }
    }
}

/// The condition under which `EXPIRE` and related commands change a key's expiry. A key without a TTL counts as having an infinite one.
package enum ExpiryCondition: UInt8, Hashable, Sendable {
    case always
    /// Redis `NX`.
    case ifNoTTL
    /// Redis `XX`.
    case ifHasTTL
    /// Redis `GT`.
    case ifLater
    /// Redis `LT`.
    case ifEarlier
    /// `XX` and `LT`.
    case ifHasTTLAndEarlier

    func holds(current: UInt64?, new: Expiry?) -> Bool {
        // A time that has passed is earlier than any other.
        let next: UInt64 = if case .at(let instant)? = new { instant } else { 0 }
        switch self {
        case .always: return true
        case .ifNoTTL: return current == nil
        case .ifHasTTL: return current != nil
        case .ifLater: return current.map { next > $0 } ?? false
        case .ifEarlier: return current.map { next < $0 } ?? true
        case .ifHasTTLAndEarlier: return current.map { next < $0 } ?? false
        }
    }

    var commandWords: CommandText {
        switch self {
        case .always: ""
        case .ifNoTTL: "NX"
        case .ifHasTTL: "XX"
        case .ifLater: "GT"
        case .ifEarlier: "LT"
        case .ifHasTTLAndEarlier: "XX LT"
        }
    }
}

extension Int64 {
    /// Converts milliseconds to seconds, rounding as Redis does for `TTL`. Negative numbers are status codes, and stay unchanged.
    var inSeconds: Int64 { self < 0 ? self : self / 1000 + (self % 1000 >= 500 ? 1 : 0) }
}
