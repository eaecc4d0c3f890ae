// Several modules include the header of `tm`, and the compiler may assign its fields to this one.
import CDispatch
import CoreFoundation
import Glibc

/// Parses the time zone that follows a time: an offset, UTC, or the abbreviation of this machine's zone.
enum ZoneText {
    /// Seconds east of UTC. `zone` is in upper case.
    static func offset(of zone: String, atWallClock seconds: Int) -> Int? {
        guard let match = zone.wholeMatch(of: /([+-])([0-9]{2}):?([0-9]{2})?/) else {
            let local = zone.isEmpty ? nil : localOffset(named: zone, near: seconds)
            guard ["", "Z", "UTC", "GMT"].contains(zone) else { return local }
            // Reject UTC if it is also the name of a different local zone: with TZ=UTC-8, `date` and `date -u` both print UTC.
            return local == nil || local == 0 ? 0 : nil
        }
        let minutes = (Int(match.2) ?? 0) * 60 + (Int(match.3 ?? "") ?? 0)
        return minutes * (match.1 == "-" ? -60 : 60)
    }

    /// Asks the C library, as `date` does. Daylight saving time may begin or end on that day, so this tries a day before and a day after.
    private static func localOffset(named zone: String, near seconds: Int) -> Int? {
        tzset()
        for var instant in [seconds - 86_400, seconds + 86_400] {
            var local = tm()
            if localtime_r(&instant, &local) != nil, String(cString: local.tm_zone).uppercased() == zone { return local.tm_gmtoff }
        }
        return nil
    }
}
