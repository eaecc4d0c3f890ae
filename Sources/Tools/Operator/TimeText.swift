import Foundation

/// Instants as operators read and write them. The numbers are milliseconds since 1970.
package enum TimeText {
    private static let wholeSeconds: Date.ISO8601FormatStyle = Date.ISO8601FormatStyle()

    /// As in a node's log.
    package static func of(_ time: UInt64) -> String {
        Date(timeIntervalSince1970: Double(time / 1000)).formatted(wholeSeconds).dropLast() + "." + String(1000 + time % 1000).dropFirst()
            + "Z"
    }

    /// ISO 8601 with a `T` or a space, in UTC unless it has an offset; or seconds since 1970.
    package static func parse(_ text: String) -> UInt64? {
        func milliseconds(_ fraction: Substring?) -> UInt64 { UInt64(((fraction ?? "") + "000").prefix(3)) ?? 0 }
        let text: String = text.trimmingCharacters(in: .whitespaces).uppercased()
        if let match = text.wholeMatch(of: /@?([0-9]{9,11})(?:\.([0-9]+))?/), let seconds = UInt64(match.1) {
            return seconds * 1000 + milliseconds(match.2)
        }
        let form: Regex<(Substring, Substring, Substring, Substring?, Substring?, Substring?, Substring?, Substring?)> =
            /([0-9]{4}-[0-9]{2}-[0-9]{2})[T ]([0-9]{2}:[0-9]{2})(:[0-9]{2})?(?:[.,]([0-9]+))? ?(?:Z|UTC|([+-])([0-9]{2}):?([0-9]{2})?)?/
        guard let match = text.wholeMatch(of: form), case let plain = "\(match.1)T\(match.2)\(match.3 ?? ":00")Z",
            let date = try? wholeSeconds.parse(plain), date.formatted(wholeSeconds) == plain
        else { return nil }
        let offset: Int = ((Int(match.6 ?? "") ?? 0) * 3600 + (Int(match.7 ?? "") ?? 0) * 60) * (match.5 == "-" ? -1 : 1)
        return UInt64(exactly: date.timeIntervalSince1970 - Double(offset)).map { $0 * 1000 + milliseconds(match.4) }
    }
}
