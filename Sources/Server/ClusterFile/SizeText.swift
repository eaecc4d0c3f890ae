/// A size with the units of Redis and Kubernetes, in any case: `1k` is 1,000 bytes, and `1kb`, `1Ki` and `1KiB` are 1,024.
enum SizeText {
    private static let prefixes: [Character] = ["k", "m", "g", "t"]

    /// Nil unless the text is a whole number with an optional unit.
    static func byteCount(_ text: String) -> Int? {
        let digits: Substring = text.prefix { !$0.isLetter && $0 != " " }
        let unit: String = text[digits.endIndex...].drop { $0 == " " }.lowercased()
        guard let count = Int(digits), let factor = factor(of: unit) else { return nil }
        let product: (partialValue: Int, overflow: Bool) = count.multipliedReportingOverflow(by: factor)
        return product.overflow ? nil : product.partialValue
    }

    private static func factor(of unit: String) -> Int? {
        guard let prefix = unit.first, unit != "b" else { return 1 }
        let suffix: String = String(unit.dropFirst())
        guard let index = prefixes.firstIndex(of: prefix), ["", "b", "i", "ib"].contains(suffix) else { return nil }
        return repeatElement(suffix.isEmpty ? 1000 : 1024, count: index + 1).reduce(1, *)
    }
}
