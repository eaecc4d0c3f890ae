import Foundation

/// Prints a line of progress every two seconds at most, and only if it has changed.
package struct ThrottledProgressLine {
    private var lastPrinted: (line: String, time: ContinuousClock.Instant) = ("", .now)

    package init() {}

    package mutating func print(_ line: @autoclosure () -> String) {
        guard lastPrinted.time.duration(to: .now) >= .seconds(2) else { return }
        let next = line()
        if next != lastPrinted.line { printNow(next) }
        lastPrinted = (next, .now)
    }

    package static func sizeText(_ byteCount: Int) -> String {
        byteCount < 100_000 ? "\(byteCount) bytes" : String(format: "%.1f MB", Double(byteCount) / 1e6)
    }

    package static func durationText(_ duration: Duration) -> String { String(format: "%.1f s", duration / .seconds(1)) }

    package static func percentText(_ part: Int, of whole: Int) -> String { "\(100 * part / max(whole, 1)) % of \(sizeText(whole))" }
}
