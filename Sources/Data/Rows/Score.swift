package struct Score: Hashable, Sendable {
    package let number: Double

    package init(_ number: Double) { self.number = number }

    /// Decodes a command's operand, which holds the score's bit pattern. NaN can't be ordered, and becomes 0.
    package init(operand: Int64) {
        let number = Double(bitPattern: UInt64(bitPattern: operand))
        self.number = number.isNaN ? 0 : number
    }

    package var operand: Int64 { Int64(bitPattern: number.bitPattern) }

    /// The score as it is stored in the value of a member's element.
    package var bytes: [UInt8] { [UInt8](ordered: number.bitPattern) }

    package init(bytes: [UInt8]) { number = Double(bitPattern: bytes.bigEndianNumber()) }

    /// An integer that sorts as the score does. 0 and -0 map to the same integer.
    package var sortKey: UInt64 {
        let bits = (number == 0 ? 0 : number).bitPattern
        return bits >> 63 == 1 ? ~bits : bits | 1 << 63
    }

    package init(sortKey: UInt64) { number = Double(bitPattern: sortKey >> 63 == 1 ? sortKey ^ 1 << 63 : ~sortKey) }

    /// The shortest decimal text that parses back to this score, formatted as Redis does.
    package var text: [UInt8] {
        // Most scores are non-negative integers, which need no `String`.
        guard number.sign == .plus, number < 0x1p63, let whole = UInt64(exactly: number) else { return [UInt8](description.utf8) }
        return [UInt8](numberCount: 1, quoting: nil, followedBy: nil) { _ in whole }
    }
}

extension Score: CustomStringConvertible {
    package var description: String {
        if number.isInfinite { return number < 0 ? "-inf" : "inf" }
        if number == number.rounded(), abs(number) < 0x1p63 { return number.sign == .minus && number == 0 ? "-0" : String(Int64(number)) }
        let (digits, power) = Self.shortestDigits(abs(number))
        let sign = number < 0 ? "-" : ""
        let exponent = power + digits.count - 1
        if power >= 0, exponent < digits.count + 7 { return sign + digits + String(repeating: "0", count: power) }
        if power < 0, power > -7 || abs(exponent) < 4 {
            let whole = digits.count + power
            if whole <= 0 { return "\(sign)0.\(String(repeating: "0", count: -whole))\(digits)" }
            return "\(sign)\(digits.prefix(whole)).\(digits.dropFirst(whole))"
        }
        let rest = digits.dropFirst()
        return "\(sign)\(digits.prefix(1))\(rest.isEmpty ? "" : ".")\(rest)e\(exponent < 0 ? "-" : "+")\(abs(exponent))"
    }

    /// Returns the shortest digits, without leading or trailing zeros, and the power of ten of the last digit.
    private static func shortestDigits(_ number: Double) -> (digits: String, power: Int) {
        let parts = "\(number)".split(separator: "e")
        var power = parts.count > 1 ? Int(parts[1]) ?? 0 : 0
        let halves = parts[0].split(separator: ".", omittingEmptySubsequences: false)
        var digits = halves.joined()
        if halves.count > 1 { power -= halves[1].count }
        while digits.count > 1, digits.last == "0" {
            digits.removeLast()
            power += 1
        }
        while digits.count > 1, digits.first == "0" { digits.removeFirst() }
        return (digits, power)
    }
}
