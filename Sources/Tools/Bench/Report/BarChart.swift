/// Panels of horizontal bars, as an SVG file of its own. Scales are linear, and each bar shows its value.
struct BarChart {
    struct Bar {
        let name: String
        /// One value for each round; there is at least one. The bar shows their median, and a line shows their range.
        let values: [Double]
        let unit: Figure.Unit
        let isHighlighted: Bool
        /// A high percentile. The line goes on to it.
        var tail: Double?
        /// The best possible value, shown as a tick.
        var bound: Double?

        var label: String { unit.text(values.median) }
        var range: [Double] { values + [tail].compactMap(\.self) }
        var extent: [Double] { range + [bound].compactMap(\.self) }
    }

    struct Panel {
        let title: String
        let bars: [Bar]
    }

    let title: String
    /// Two panels share a row.
    let panels: [Panel]
    /// A line below the panels.
    private let legend: String?
    /// Otherwise each panel has its own scale.
    private let sharesScale: Bool

    init(_ title: String, _ panels: [Panel], legend: String? = nil, sharesScale: Bool = false) {
        self.legend = legend
        self.sharesScale = sharesScale
        self.title = title
        self.panels = panels.filter { !$0.bars.isEmpty }
    }

    private static let margin: Double = 20
    private static let valueWidth: Double = 96
    private static let barWidth: Double = 228
    private static let lineHeight: Double = 24

    private var longestName: Int { panels.flatMap(\.bars).map(\.name.count).max() ?? 0 }
    private var nameWidth: Double { max(76, 7 * Double(longestName)) }
    private var panelWidth: Double { nameWidth + Self.barWidth + Self.valueWidth }

    /// The background is opaque, since an image can't know whether its page is dark.
    var svg: String {
        var parts: [String] = [Self.text(title, x: Self.margin, y: 28, #"font-size="16" font-weight="600""#)]
        var top: Double = 60
        for first in stride(from: 0, to: panels.count, by: 2) {
            let row: ArraySlice<Panel> = panels[first...].prefix(2)
            for (column, panel) in row.enumerated() {
                let scaled: [Bar] = sharesScale ? panels.flatMap(\.bars) : panel.bars
                let axis = Axis(scaled.flatMap(\.extent), .linear, label: Text.short)
                parts += Self.draw(panel, on: axis, left: Self.margin + Double(column) * panelWidth, nameWidth: nameWidth, top: top)
            }
            top += Double(row.map(\.bars.count).max() ?? 0) * Self.lineHeight + 40
        }
        if let legend {
            parts.append(Self.text(legend, x: Self.margin, y: top - 4, ##"fill="#5a6475""##))
            top += 28
        }
        let width = Int(Self.margin + 2 * panelWidth)
        let height = Int(top - 16)
        return """
            <svg xmlns="http://www.w3.org/2000/svg" width="\(width)" height="\(height)" viewBox="0 0 \(width) \(height)" role="img" \
            font-family="system-ui, sans-serif" font-size="13" fill="#1d2430">
            <title>\(HTML.escaped(title))</title>
            <desc>\(HTML.escaped(description))</desc>
            <rect width="\(width)" height="\(height)" rx="8" fill="#fff"/>
            \(parts.joined(separator: "\n"))
            </svg>

            """
    }

    /// The bars for a terminal.
    var lines: [String] {
        // On a scale of its own, a single bar is always full.
        let sharesScale = sharesScale || panels.allSatisfy { $0.bars.count == 1 }
        return panels.flatMap { panel in
            let longest: Double = (sharesScale ? panels.flatMap(\.bars) : panel.bars).map(\.values.median).max() ?? 0
            return [panel.title]
                + panel.bars.map { bar in
                    let length: Int = longest > 0 ? max(1, Int((40 * bar.values.median / longest).rounded())) : 1
                    let blanks = String(repeating: " ", count: longestName - bar.name.count)
                    return "  \(bar.name)\(blanks) \(String(repeating: "█", count: length)) \(bar.label)"
                }
        }
    }

    /// The values as text, for screen readers and for diffs.
    private var description: String {
        panels.map { "\n\($0.title): " + $0.bars.map { "\($0.name) \($0.label)" }.joined(separator: "; ") + "." }.joined() + "\n"
    }

    private static func draw(_ panel: Panel, on axis: Axis, left: Double, nameWidth: Double, top: Double) -> [String] {
        let origin: Double = left + nameWidth
        func x(_ value: Double?) -> Double { origin + axis.share(value ?? 0) * barWidth }
        var parts: [String] = [text(panel.title, x: left, y: top, #"font-weight="600""#)]
        for (index, bar) in panel.bars.enumerated() {
            let middle: Double = top + 20 + Double(index) * lineHeight
            parts.append(text(bar.name, x: origin - 8, y: middle + 4.5, #"text-anchor="end""#))
            parts.append(box(from: origin, to: x(bar.values.median), middle: middle, height: 16, bar.isHighlighted ? "#3b82f6" : "#b4bcc9"))
            if bar.range.count > 1 {
                parts.append(box(from: x(bar.range.min()), to: x(bar.range.max()), middle: middle, height: 1.5, "#1d2430"))
            }
            if let bound = bar.bound { parts.append(box(from: x(bound) - 1, to: x(bound) + 1, middle: middle, height: 22, "#c2410c")) }
            // Behind the line of the range, the median would look like the value at its end.
            parts.append(text(bar.label, x: origin + barWidth + 8, y: middle + 4.5, #"text-anchor="start""#))
        }
        return parts
    }

    private static func box(from left: Double, to right: Double, middle: Double, height: Double, _ color: String) -> String {
        #"<rect x="\#(number(left))" y="\#(number(middle - height / 2))" width="\#(number(max(1, right - left)))" "#
            + #"height="\#(number(height))" fill="\#(color)"/>"#
    }

    private static func text(_ text: String, x: Double, y: Double, _ attributes: String) -> String {
        #"<text x="\#(number(x))" y="\#(number(y))" \#(attributes)>\#(HTML.escaped(text))</text>"#
    }

    private static func number(_ position: Double) -> String { Text.plain(position, digits: 1) }
}
