// Several modules include the header of `tm`, and the compiler may assign its fields to this one.
import CDispatch
import CoreFoundation
import Glibc

/// The time zone behind a time, as an offset or an abbreviation.
enum ZoneText {
    /// Hours east of UTC. CST, CDT, PST and IST are absent: each stands for several offsets in the tz database.
    private static let unambiguous: [String: Int] = [
        "": 0, "Z": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "BST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "SAST": 2, "MSK": 3,
        "HKT": 8, "AWST": 8, "JST": 9, "KST": 9, "AEST": 10, "AEDT": 11, "NZST": 12, "NZDT": 13, "EDT": -4, "EST": -5, "MDT": -6, "MST": -7,
        "PDT": -7, "AKDT": -8, "AKST": -9, "HST": -10,
    ]

    /// Seconds east of UTC. `zone` is in upper case.
    static func offset(of zone: String, atWallClock seconds: Int) -> Int? {
        guard let match = zone.wholeMatch(of: /([+-])([0-9]{2}):?([0-9]{2})?/) else {
            let local: Int? = zone.isEmpty ? nil : localOffset(named: zone, near: seconds)
            guard let usual = unambiguous[zone].map({ $0 * 3600 }) else { return local }
            // With TZ=UTC-8, `date` and `date -u` both print UTC, eight hours apart.
            return local == nil || local == usual ? usual : nil
        }
        let minutes: Int = (Int(match.2) ?? 0) * 60 + (Int(match.3 ?? "") ?? 0)
        return minutes * (match.1 == "-" ? -60 : 60)
    }

    /// Asks the C library, as `date` does. Daylight saving time may begin or end on that day, so it looks at both sides.
    private static func localOffset(named zone: String, near seconds: Int) -> Int? {
        tzset()
        for var instant in [seconds - 86_400, seconds + 86_400] {
            var local: tm = tm()
            if localtime_r(&instant, &local) != nil, String(cString: local.tm_zone).uppercased() == zone { return local.tm_gmtoff }
        }
        return nil
    }
}
