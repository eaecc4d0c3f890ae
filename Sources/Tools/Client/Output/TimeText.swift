import DecreeClusterFile
import Foundation

/// Formats and parses times for operators. The numbers are milliseconds since 1970.
package enum TimeText {
    private static let wholeSeconds = Date.ISO8601FormatStyle()
    private static let months: [Substring] = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"]

    /// Formats a time as in a node's log.
    package static func of(_ time: UInt64) -> String {
        Date(timeIntervalSince1970: Double(time / 1000)).formatted(wholeSeconds).dropLast() + "." + String(1000 + time % 1000).dropFirst()
            + "Z"
    }

    /// Parses ISO 8601 with a `T` or a space, the English output of `date`, or seconds since 1970. A time without a zone is in UTC.
    package static func parse(_ text: String) -> UInt64? {
        if let match = text.wholeMatch(of: /\s*@?([0-9]{9,11})(?:\.([0-9]+))?\s*/), let seconds = UInt64(match.1) {
            return seconds * 1000 + milliseconds(match.2)
        }
        guard let clock = parseWallClock(text), let offset = ZoneText.offset(of: clock.zone, atWallClock: clock.seconds) else { return nil }
        return UInt64(exactly: clock.seconds - offset).map { $0 * 1000 + clock.milliseconds }
    }

    /// Why `parse` rejects the text, worded to follow the name of an option.
    package static func parseErrorMessage(_ text: String) -> String {
        guard let clock = parseWallClock(text), ZoneText.offset(of: clock.zone, atWallClock: clock.seconds) == nil else {
            return "takes a time such as 2026-03-01T14:30:00Z, '10m ago', or what date prints in English"
        }
        return "can't tell which zone \(clock.zone) is: write an offset such as +0530 in its place, as date -R does"
    }

    /// Parses an age such as `10m ago`, `1h30m ago` or `2 hours ago` into milliseconds.
    package static func age(_ text: String) -> UInt64? {
        guard let span = text.lowercased().wholeMatch(of: /\s*(.+) ago\s*/)?.1 else { return nil }
        return Quantity.time(String(span), in: .milliseconds).flatMap { $0 < Int.max ? UInt64($0) : nil }
    }

    private static func milliseconds(_ fraction: Substring?) -> UInt64 { UInt64(((fraction ?? "") + "000").prefix(3)) ?? 0 }

    /// Parses a time without applying its zone: `seconds` counts from 1970 as if the zone were UTC.
    private static func parseWallClock(_ text: String) -> (seconds: Int, milliseconds: UInt64, zone: String)? {
        let text = text.trimmingCharacters(in: .whitespacesAndNewlines).uppercased()
        let form: Regex<(Substring, Substring, Substring, Substring?, Substring?, Substring)> =
            /([0-9]{4}-[0-9]{2}-[0-9]{2})[T ]([0-9]{2}:[0-9]{2})(:[0-9]{2})?(?:[.,]([0-9]+))? ?([A-Z]*|[+-][0-9:]+)/
        // Outside the output of `date`, read UTC as offset 0. Only in that output may it be the name of a different local zone.
        guard let match = (isoForm(ofDateOutput: text) ?? text.replacing("UTC", with: "Z")).wholeMatch(of: form),
            case let plain = "\(match.1)T\(match.2)\(match.3 ?? ":00")Z", let date = try? wholeSeconds.parse(plain),
            date.formatted(wholeSeconds) == plain
        else { return nil }
        return (Int(date.timeIntervalSince1970), milliseconds(match.4), String(match.5))
    }

    /// Converts the output of `date`, whose word order depends on the locale. Like `date -d`, it ignores the weekday, since people edit the
    /// day and leave the weekday as it was.
    private static func isoForm(ofDateOutput text: String) -> String? {
        var words = text.split { $0.isWhitespace || $0 == "," }
        func take(_ form: Regex<Substring>) -> Substring? {
            words.firstIndex { $0.wholeMatch(of: form) != nil }.map { words.remove(at: $0) }
        }
        func twoDigits(_ number: Int) -> Substring { String(100 + number).dropFirst() }
        _ = take(/MON|TUE|WED|THU|FRI|SAT|SUN/)
        guard let month = take(/[A-Z]{3}/).flatMap({ months.firstIndex(of: $0) }), let day = take(/[0-9]{1,2}/).flatMap({ Int($0) }),
            let year = take(/[0-9]{4}/), let time = take(/[0-9]{1,2}:[0-9:.]+/), var hour = Int(time.prefix { $0 != ":" })
        else { return nil }
        if let half = take(/AM|PM/) {
            guard 1...12 ~= hour else { return nil }
            hour = hour % 12 + (half == "PM" ? 12 : 0)
        }
        return
            "\(year)-\(twoDigits(month + 1))-\(twoDigits(day))T\(twoDigits(hour))\(time.drop { $0 != ":" }) \(words.joined(separator: " "))"
    }
}
