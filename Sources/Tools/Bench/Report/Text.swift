import Foundation

package enum Text {
    /// Formats a number with three significant digits, or from 1,000 on with thousands separators.
    package static func number(_ value: Double) -> String {
        let size = abs(value)
        guard size < 1000 else { return withThousandsSeparators(value) }
        return fixedPoint(value, digits: size >= 100 || size == 0 ? 0 : size >= 10 ? 1 : size >= 1 ? 2 : 3)
    }

    package static func number(_ value: Int) -> String { withThousandsSeparators(Double(value)) }

    /// Formats microseconds as `85.3 µs`, `12.4 ms` or `3.01 s`.
    package static func duration(_ microseconds: Double, digits: (Double) -> String = number) -> String {
        if microseconds < 1000 { return digits(microseconds) + " µs" }
        return microseconds < 1_000_000 ? digits(microseconds / 1000) + " ms" : digits(microseconds / 1_000_000) + " s"
    }

    package static func seconds(_ seconds: Double) -> String { duration(seconds * 1_000_000) }

    package static func percent(_ share: Double) -> String { "\(Int((share * 100).rounded())) %" }

    package static func bytes(_ count: Double) -> String {
        let units = ["B", "KiB", "MiB", "GiB", "TiB"]
        var value = count
        var unit = 0
        while value >= 1024, unit < units.count - 1 {
            value /= 1024
            unit += 1
        }
        return "\(number(value)) \(units[unit])"
    }

    /// Formats a number without trailing zeros, for labels on an axis.
    package static func compactNumber(_ value: Double) -> String { String(format: "%.6g", value == 0 ? 0 : value) }

    /// Counts of errors by their code, most frequent first.
    package static func errors(_ counts: [String: Int]) -> String {
        counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { "\($0.key) \(number($0.value))" }.joined(separator: ", ")
    }

    /// Formats a number with a fixed number of digits after the decimal point.
    package static func fixedPoint(_ value: Double, digits: Int) -> String { String(format: "%.\(digits)f", value) }

    private static func withThousandsSeparators(_ value: Double) -> String {
        let digits = String(Int(value.rounded().magnitude))
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0, (digits.count - index).isMultiple(of: 3) { text.append(",") }
            text.append(digit)
        }
        return value < 0 ? "-" + text : text
    }

    /// Joins items as `a, b and c`.
    package static func list(_ items: [String]) -> String {
        guard let last = items.last, items.count > 1 else { return items.joined() }
        return items.dropLast().joined(separator: ", ") + " and " + last
    }

    /// A Markdown table. The first row contains the headings. All columns but the first are right-aligned.
    package static func markdownTable(_ rows: [[String]]) -> String {
        guard let head = rows.first else { return "" }
        let rule = head.indices.map { $0 == 0 ? "---" : "---:" }
        return ([head, rule] + rows.dropFirst()).map { "| " + $0.joined(separator: " | ") + " |" }.joined(separator: "\n")
    }

    /// A table with aligned columns. The first column is left-aligned, the others are right-aligned.
    package static func table(_ rows: [[String]]) -> String {
        let columns = rows.map(\.count).max() ?? 0
        let widths = (0..<columns).map { column in rows.map { $0.indices.contains(column) ? $0[column].count : 0 }.max() ?? 0 }
        let lines = rows.map { row in
            let cells = row.enumerated().map { column, cell in
                let blanks = String(repeating: " ", count: widths[column] - cell.count)
                return column == 0 ? cell + blanks : blanks + cell
            }
            return String(cells.joined(separator: "   ").reversed().drop { $0 == " " }.reversed())
        }
        return lines.map { $0 + "\n" }.joined()
    }
}
