/// A decimal number for `INCRBYFLOAT`.
///
/// Redis adds with the machine's `long double`, whose digits differ between processors. Replicas must agree, so here the sum is exact, and
/// only the result is rounded.
struct DecimalNumber: Hashable, Sendable {
    /// Longer input is rejected, as in Redis.
    private static let textBytesMax = 5_119
    /// The range of decimal exponents, roughly that of a `long double`.
    private static let exponentMax = 4_932
    private static let exponentMin = -4_950
    private static let decimalsMax = 17

    /// The digits, most significant first, without leading zeros. Empty for 0.
    private let digits: [UInt8]
    /// The power of ten of the last digit.
    private let powerOfTen: Int
    private let isNegative: Bool
    let isInfinite: Bool

    static let zero = DecimalNumber(digits: [], powerOfTen: 0, isNegative: false)

    private init(digits: [UInt8], powerOfTen: Int, isNegative: Bool, isInfinite: Bool = false) {
        self.digits = [UInt8](digits.drop { $0 == 0 })
        self.powerOfTen = powerOfTen
        self.isNegative = isNegative
        self.isInfinite = isInfinite
    }

    /// Parses a decimal number in C's syntax, or an infinity. Returns nil for anything else.
    init?(text: [UInt8]) {
        guard text.count <= Self.textBytesMax else { return nil }
        var rest = text[...]
        let isNegative = rest.first == UInt8(ascii: "-")
        if isNegative || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
        if Self.isInfinity(rest) {
            self.init(digits: [], powerOfTen: 0, isNegative: isNegative, isInfinite: true)
            return
        }
        var digits = Self.parseDigits(&rest)
        var powerOfTen = 0
        if rest.first == UInt8(ascii: ".") {
            rest.removeFirst()
            let decimals = Self.parseDigits(&rest)
            digits += decimals
            powerOfTen = -decimals.count
        }
        guard !digits.isEmpty else { return nil }
        if let letter = rest.first {
            rest.removeFirst()
            guard letter | 0x20 == UInt8(ascii: "e"), let exponent = Self.exponent(rest) else { return nil }
            powerOfTen += exponent
        }
        self.init(digits: digits, powerOfTen: powerOfTen, isNegative: isNegative)
        guard self.digits.isEmpty || Self.exponentMin + 1...Self.exponentMax ~= powerOfTen + self.digits.count else { return nil }
    }

    private static func isInfinity(_ text: ArraySlice<UInt8>) -> Bool {
        let letters = text.map { $0 | 0x20 }
        return letters == Array("inf".utf8) || letters == Array("infinity".utf8)
    }

    private static func parseDigits(_ text: inout ArraySlice<UInt8>) -> [UInt8] {
        let digits = text.prefix { UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }
        text = text[digits.endIndex...]
        return digits.map { $0 - UInt8(ascii: "0") }
    }

    /// Parses an exponent. Large ones are clamped, since they exceed every limit anyway.
    private static func exponent(_ text: ArraySlice<UInt8>) -> Int? {
        var rest = text
        let isNegative = rest.first == UInt8(ascii: "-")
        if isNegative || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
        let digits = parseDigits(&rest)
        guard !digits.isEmpty, rest.isEmpty else { return nil }
        let size = digits.reduce(0) { min($0 * 10 + Int($1), 1_000_000) }
        return isNegative ? -size : size
    }

    /// Returns the exact sum, or nil if it is infinite or out of range.
    static func + (left: DecimalNumber, right: DecimalNumber) -> DecimalNumber? {
        guard !left.isInfinite, !right.isInfinite else { return nil }
        if left.digits.isEmpty { return right }
        if right.digits.isEmpty { return left }
        let powerOfTen = min(left.powerOfTen, right.powerOfTen)
        let one = left.digits(downTo: powerOfTen)
        let other = right.digits(downTo: powerOfTen)
        let sum: DecimalNumber
        if left.isNegative == right.isNegative {
            sum = DecimalNumber(digits: addDigits(one, other), powerOfTen: powerOfTen, isNegative: left.isNegative)
        } else if one.count != other.count ? one.count > other.count : !one.lexicographicallyPrecedes(other) {
            sum = DecimalNumber(digits: subtractDigits(one, other), powerOfTen: powerOfTen, isNegative: left.isNegative)
        } else {
            sum = DecimalNumber(digits: subtractDigits(other, one), powerOfTen: powerOfTen, isNegative: right.isNegative)
        }
        return sum.digits.count + powerOfTen <= exponentMax ? sum : nil
    }

    private func digits(downTo lowest: Int) -> [UInt8] { digits + repeatElement(0, count: powerOfTen - lowest) }

    private static func addDigits(_ one: [UInt8], _ other: [UInt8]) -> [UInt8] {
        var (longer, shorter) = one.count >= other.count ? (one, other) : (other, one)
        longer.insert(0, at: 0)
        shorter.insert(contentsOf: repeatElement(0, count: longer.count - shorter.count), at: 0)
        var carry: UInt8 = 0
        for index in longer.indices.reversed() {
            let sum = longer[index] + shorter[index] + carry
            carry = sum >= 10 ? 1 : 0
            longer[index] = sum - carry * 10
        }
        return longer
    }

    /// Returns the digits of `one` - `other`. Requires `one` >= `other`.
    private static func subtractDigits(_ one: [UInt8], _ other: [UInt8]) -> [UInt8] {
        var rest = one
        let shift = one.count - other.count
        var borrow: UInt8 = 0
        for index in rest.indices.reversed() {
            let amount = (index >= shift ? other[index - shift] : 0) + borrow
            borrow = rest[index] < amount ? 1 : 0
            rest[index] = rest[index] + borrow * 10 - amount
        }
        return rest
    }

    /// The number with at most 17 decimals, no trailing zeros and no exponent. Ties round to even.
    var text: [UInt8] {
        let rounded = self.roundedToDecimalsMax
        guard !rounded.digits.isEmpty else { return [UInt8(ascii: "0")] }
        var digits = rounded.powerOfTen > 0 ? rounded.digits(downTo: 0) : rounded.digits
        let decimals = max(-rounded.powerOfTen, 0)
        // Pad with zeros, so that there is a digit before the point.
        if digits.count <= decimals { digits.insert(contentsOf: repeatElement(0, count: decimals + 1 - digits.count), at: 0) }
        var text = digits.map { $0 + UInt8(ascii: "0") }
        if decimals > 0 {
            text.insert(UInt8(ascii: "."), at: text.count - decimals)
            while text.last == UInt8(ascii: "0") { text.removeLast() }
            if text.last == UInt8(ascii: ".") { text.removeLast() }
        }
        return rounded.isNegative ? [UInt8(ascii: "-")] + text : text
    }

    private var roundedToDecimalsMax: DecimalNumber {
        let dropped = -Self.decimalsMax - powerOfTen
        guard dropped > 0 else { return self }
        guard dropped <= digits.count else { return .zero }
        var kept = Array(digits.dropLast(dropped))
        let rest = digits.suffix(dropped)
        let isOdd = (kept.last ?? 0) % 2 == 1
        let isHalf = rest.first == 5 && rest.dropFirst().allSatisfy { $0 == 0 }
        if isHalf ? isOdd : rest[rest.startIndex] >= 5 { kept = Self.addDigits(kept, [1]) }
        return DecimalNumber(digits: kept, powerOfTen: -Self.decimalsMax, isNegative: isNegative)
    }
}
