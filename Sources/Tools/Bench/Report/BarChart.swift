/// Panels of horizontal bars, for an SVG file, a page or a terminal. Scales are linear, and each bar shows its value.
package struct BarChart {
    /// A segment of a stacked bar.
    package struct Part: Codable, Sendable {
        let name: String
        let seconds: Double
    }

    package struct Bar {
        let name: String
        /// One value for each round; there is at least one. The bar shows their median, and a line shows their range.
        let values: [Double]
        let unit: Figure.Unit
        let isHighlighted: Bool
        /// A high percentile of the values. The line that shows their range extends to this value.
        var tail: Double?
        /// The best possible value, shown as a tick.
        var bound: Double?
        /// Empty unless the bar is stacked. Parts get their colors by position, so all bars of a chart list the same ones.
        private(set) var parts: [Part] = []

        package init(name: String, values: [Double], unit: Figure.Unit, isHighlighted: Bool, tail: Double? = nil, bound: Double? = nil) {
            self.name = name
            self.values = values
            self.unit = unit
            self.isHighlighted = isHighlighted
            self.tail = tail
            self.bound = bound
        }

        init(name: String, parts: [Part]) {
            self.init(name: name, values: [parts.reduce(0) { $0 + $1.seconds }], unit: .seconds, isHighlighted: true)
            self.parts = parts
        }

        var label: String { unit.text(values.median) }
        /// The parts that took any time, in brackets.
        var partsText: String {
            let texts = parts.filter { $0.seconds > 0 }.map { "\($0.name) \(unit.text($0.seconds))" }
            return texts.isEmpty ? "" : " (\(texts.joined(separator: ", ")))"
        }
        var range: [Double] { values + [tail].compactMap(\.self) }
        var axisValues: [Double] { range + [bound].compactMap(\.self) }
    }

    package struct Panel {
        let title: String
        let bars: [Bar]

        package init(title: String, bars: [Bar]) {
            self.title = title
            self.bars = bars
        }
    }

    let title: String
    let panels: [Panel]
    /// A line below the panels.
    private let legend: String?
    private let sharesScale: Bool

    package init(_ title: String, _ panels: [Panel], legend: String? = nil, sharesScale: Bool = false) {
        self.legend = legend
        self.sharesScale = sharesScale
        self.title = title
        self.panels = panels.filter { !$0.bars.isEmpty }
    }

    /// The image's width in pixels. An image can't reflow, so it has one column that fits a phone's screen.
    private static let width: Double = 400
    private static let margin: Double = 12
    private static let valueWidth: Double = 70
    private static let lineHeight: Double = 20
    /// The mean width of a character in a wide font, as a fraction of the font size.
    private static let characterWidth: Double = 0.55
    private static let fontSize: Double = 13
    /// The longest name that is shown beside its bar. A longer name would leave too little width, so it goes above the bar.
    private static let inlineNameLengthMax: Int = 26

    private var longestNameLength: Int { panels.flatMap(\.bars).map(\.name.count).max() ?? 0 }

    package var svg: String {
        var top = Self.margin
        var parts = Self.paragraph(title, size: 15, #"font-weight="600""#, top: &top)
        for panel in panels {
            top += 10
            parts += draw(panel, top: &top)
        }
        if let legend {
            top += 10
            parts += Self.paragraph(legend, ##"fill="#5a6475""##, top: &top)
        }
        return Self.image(title, of: panels, parts, bottom: top, #" xmlns="http://www.w3.org/2000/svg""#)
    }

    /// The chart as HTML. Each panel is a separate image, so that a wide window shows the panels side by side.
    var html: String {
        let images: [String] = panels.map { panel in
            var top = Self.margin
            let parts = draw(panel, top: &top)
            return Self.image(panel.title, of: [panel], parts, bottom: top)
        }
        return "<h3>\(HTML.escaped(title))</h3><div class=bars>\(images.joined())</div>"
            + (legend.map { "<p>\(HTML.escaped($0))</p>" } ?? "")
    }

    /// The chart as lines of text, for a terminal.
    var lines: [String] {
        // If each panel has only one bar, use a common scale. Otherwise every bar would have the full length.
        let sharesScale = sharesScale || panels.allSatisfy { $0.bars.count == 1 }
        return panels.flatMap { panel in
            let longest = (sharesScale ? panels.flatMap(\.bars) : panel.bars).map(\.values.median).max() ?? 0
            return [panel.title]
                + panel.bars.map { bar in
                    let length = longest > 0 ? max(1, Int((40 * bar.values.median / longest).rounded())) : 1
                    let blanks = String(repeating: " ", count: longestNameLength - bar.name.count)
                    return "  \(bar.name)\(blanks) \(String(repeating: "█", count: length)) \(bar.label)\(bar.partsText)"
                }
        }
    }

    /// Wraps `parts` in an SVG element. Its background is opaque, since the page may be dark. Its `<desc>` is for screen readers and diffs.
    private static func image(_ title: String, of panels: [Panel], _ parts: [String], bottom: Double, _ attributes: String = "") -> String {
        let description = panels.map {
            "\n\($0.title): " + $0.bars.map { "\($0.name) \($0.label)\($0.partsText)" }.joined(separator: "; ") + "."
        }.joined()
        let (width, height) = (Int(width), Int(bottom + margin))
        return """
            <svg\(attributes) width="\(width)" height="\(height)" viewBox="0 0 \(width) \(height)" role="img" \
            font-family="system-ui, sans-serif" font-size="\(Int(fontSize))" fill="#1d2430">
            <title>\(HTML.escaped(title))</title>
            <desc>\(HTML.escaped(description))
            </desc>
            <rect width="\(width)" height="\(height)" rx="8" fill="#fff"/>
            \(parts.joined(separator: "\n"))
            </svg>

            """
    }

    /// Returns the SVG elements of a panel, and moves `top` below it.
    private func draw(_ panel: Panel, top: inout Double) -> [String] {
        let axis = Axis((sharesScale ? panels.flatMap(\.bars) : panel.bars).flatMap(\.axisValues), .linear, label: Text.compactNumber)
        let nameLength = panels.flatMap(\.bars).map(\.name.count).filter { $0 <= Self.inlineNameLengthMax }.max() ?? 0
        let origin = Self.margin + Double(nameLength) * Self.fontSize * Self.characterWidth + 10
        let right = Self.width - Self.margin
        func x(_ value: Double?) -> Double { origin + axis.fraction(value ?? 0) * (right - Self.valueWidth - origin) }
        var parts = Self.paragraph(panel.title, #"font-weight="600""#, top: &top)
        for bar in panel.bars {
            let isNameAbove = bar.name.count > nameLength
            if isNameAbove { parts += Self.paragraph(bar.name, "", top: &top) }
            let middle = top + Self.lineHeight / 2
            if !isNameAbove { parts.append(Self.text(bar.name, x: Self.margin, y: middle + 4.5, "")) }
            let color = bar.isHighlighted ? "#3b82f6" : "#b4bcc9"
            parts.append(Self.box(from: origin, to: x(bar.values.median), middle: middle, height: 16, color))
            var end = 0.0
            for (index, part) in bar.parts.enumerated() where part.seconds > 0 {
                parts.append(Self.box(from: x(end), to: x(end + part.seconds), middle: middle, height: 16, Self.partColor(index)))
                end += part.seconds
            }
            if bar.range.count > 1 {
                parts.append(Self.box(from: x(bar.range.min()), to: x(bar.range.max()), middle: middle, height: 1.5, "#1d2430"))
            }
            if let bound = bar.bound { parts.append(Self.box(from: x(bound) - 1, to: x(bound) + 1, middle: middle, height: 19, "#c2410c")) }
            // The label is right-aligned. Directly after the range line, the median would be mistaken for the value at the line's end.
            parts.append(Self.text(bar.label, x: right, y: middle + 4.5, #"text-anchor="end""#))
            top += Self.lineHeight
        }
        return parts + Self.key(to: panel.bars.first?.parts ?? [], top: &top)
    }

    /// Draws the color and the name of each part, four in a line, and moves `top` below them.
    private static func key(to parts: [Part], top: inout Double) -> [String] {
        defer { top += Double((parts.count + 3) / 4) * lineHeight }
        return parts.enumerated().flatMap { [top] index, part in
            let left = margin + Double(index % 4) * (width - 2 * margin) / 4
            let middle = top + (Double(index / 4) + 0.6) * lineHeight
            return [
                box(from: left, to: left + 10, middle: middle, height: 10, partColor(index)),
                text(part.name, x: left + 14, y: middle + 4, ##"font-size="12" fill="#5a6475""##),
            ]
        }
    }

    /// Okabe and Ito's palette, which people with color blindness can tell apart.
    private static func partColor(_ index: Int) -> String {
        let colors = ["#999999", "#56b4e9", "#d55e00", "#e69f00", "#009e73", "#0072b2", "#cc79a7"]
        return colors[index % colors.count]
    }

    /// Draws text wrapped into lines, since SVG does not wrap text. Advances `top` past the last line.
    private static func paragraph(_ words: String, size: Double = fontSize, _ attributes: String, top: inout Double) -> [String] {
        // Bold type is a tenth wider.
        let lengthMax = Int((width - 2 * margin) / (size * characterWidth * 1.1))
        var lines: [String] = []
        for word in words.split(separator: " ") {
            if let last = lines.last, last.count + word.count < lengthMax {
                lines[lines.count - 1] += " " + word
            } else {
                lines.append(String(word))
            }
        }
        return lines.map { line in
            top += lineHeight
            return text(line, x: margin, y: top - 6, #"font-size="\#(Int(size))" \#(attributes)"#)
        }
    }

    private static func box(from left: Double, to right: Double, middle: Double, height: Double, _ color: String) -> String {
        #"<rect x="\#(number(left))" y="\#(number(middle - height / 2))" width="\#(number(max(1, right - left)))" "#
            + #"height="\#(number(height))" fill="\#(color)"/>"#
    }

    private static func text(_ text: String, x: Double, y: Double, _ attributes: String) -> String {
        #"<text x="\#(number(x))" y="\#(number(y))" \#(attributes)>\#(HTML.escaped(text))</text>"#
    }

    private static func number(_ position: Double) -> String { Text.fixedPoint(position, digits: 1) }
}
