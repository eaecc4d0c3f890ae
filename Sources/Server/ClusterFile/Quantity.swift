/// Parses the sizes and durations in cluster files and options: a number that may have a fraction, and a unit.
package enum Quantity {
    /// The raw value is in nanoseconds.
    package enum TimeUnit: Int, CaseIterable, Sendable {
        case microseconds = 1000
        case milliseconds = 1_000_000
        case seconds = 1_000_000_000
        case minutes = 60_000_000_000
        case hours = 3_600_000_000_000
        case days = 86_400_000_000_000

        /// The unit's names. They are lower case only, since `1M` could mean a month.
        fileprivate var names: [Substring] {
            switch self {
            case .microseconds: ["us", "µs"]
            case .milliseconds: ["ms", "msec", "millisecond", "milliseconds"]
            case .seconds: ["s", "sec", "secs", "second", "seconds"]
            case .minutes: ["m", "min", "mins", "minute", "minutes"]
            case .hours: ["h", "hour", "hours"]
            case .days: ["d", "day", "days"]
            }
        }
    }

    /// A number with its unit. The number is `digits / divisor`.
    private struct Term {
        let digits: Int128
        let divisor: Int128
        let unit: Substring

        func multiplied(by factor: Int) -> Int128 { (digits * Int128(factor) + divisor - 1) / divisor }
    }

    private static let sizePrefixes: [Character] = ["k", "m", "g", "t"]
    /// Limits on the digits of a number and on the terms of a duration. They keep all products and sums from overflowing.
    private static let (digitsMax, termsMax): (Int, Int) = (22, 6)

    /// Parses a size into bytes, rounded up and clamped to `Int.max`. Returns nil if the text is not a size.
    ///
    /// The units are those of Redis and Kubernetes, in any case: `1k` is 1,000 bytes, and `1kb`, `1Ki` and `1KiB` are 1,024.
    package static func byteCount(_ text: String) -> Int? {
        guard let terms = terms(of: text), terms.count == 1, let factor = bytesPerUnit(of: terms[0].unit.lowercased()),
            factor > 1 || terms[0].divisor == 1
        else { return nil }
        return Int(clamping: terms[0].multiplied(by: factor))
    }

    /// Parses a duration such as `1.5s`, `10 min` or `1h30m` into a count of `unit`, rounded up and clamped to `Int.max`. Returns nil if
    /// the text is not a duration. With `defaultUnit`, a bare number is accepted too.
    package static func time(_ text: String, in unit: TimeUnit, defaultUnit: TimeUnit? = nil) -> Int? {
        guard let terms = terms(of: text) else { return nil }
        var nanoseconds: Int128 = 0
        for term in terms {
            let named = TimeUnit.allCases.first { $0.names.contains(term.unit) }
            guard let own = term.unit.isEmpty && terms.count == 1 ? defaultUnit : named else { return nil }
            nanoseconds += term.multiplied(by: own.rawValue)
        }
        return Int(clamping: (nanoseconds + Int128(unit.rawValue - 1)) / Int128(unit.rawValue))
    }

    private static func terms(of text: String) -> [Term]? {
        var rest = text.dropFirst(text.hasPrefix("+") ? 1 : 0)
        func take(while belongs: (Character) -> Bool) -> Substring {
            let taken = rest.prefix(while: belongs)
            rest = rest[taken.endIndex...].drop { $0 == " " }
            return taken
        }
        var terms: [Term] = []
        repeat {
            let parts = take { $0.isNumber || $0 == "." }.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
            let number = parts.joined()
            guard terms.count < termsMax, number.count <= digitsMax, let digits = Int128(number) else { return nil }
            let divisor: Int128 = repeatElement(10, count: number.count - parts[0].count).reduce(1, *)
            terms.append(Term(digits: digits, divisor: divisor, unit: take(while: \.isLetter)))
        } while !rest.isEmpty
        return terms
    }

    private static func bytesPerUnit(of unit: String) -> Int? {
        guard let prefix = unit.first, unit != "b" else { return 1 }
        let suffix = String(unit.dropFirst())
        guard let index = sizePrefixes.firstIndex(of: prefix), ["", "b", "i", "ib"].contains(suffix) else { return nil }
        return repeatElement(suffix.isEmpty ? 1000 : 1024, count: index + 1).reduce(1, *)
    }
}
