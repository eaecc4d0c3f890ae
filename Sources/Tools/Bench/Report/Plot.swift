/// A line chart, as an SVG image within a page.
package struct Plot {
    struct Series {
        let name: String
        let points: [(x: Double, y: Double)]
        /// The index of its color in the page's palette.
        let color: Int
        /// Whether the line is dashed, which keeps an identical line underneath it visible.
        var isDashed = false
    }

    /// An event during the run, drawn as a vertical line.
    package struct Mark: Encodable, Sendable {
        let at: Double
        let text: String
    }

    let title: String
    let xTitle: String
    let series: [Series]
    let marks: [Mark]
    let xAxis: Axis
    let yAxis: Axis

    /// Creates a plot. The y axis is logarithmic if it shows latencies, and the x axis if it shows counts.
    init(_ title: String, x: Figure.Unit, xTitle: String = "", y: Figure.Unit, series: [Series], marks: [Mark] = []) {
        self.title = title
        self.xTitle = x == .seconds ? "time" : xTitle
        self.series = series
        self.marks = marks
        let xs = series.flatMap { $0.points.map(\.x) }
        let ys = series.flatMap { $0.points.map(\.y) }
        switch x {
        case .percentile: xAxis = Axis(xs, .percentileNines, label: x.label)
        case .count: xAxis = Axis(xs, .logarithmic, label: x.label)
        default: xAxis = Axis(xs, .linear, label: x.label, floor: xs.min(), ceiling: xs.max())
        }
        yAxis = Axis(ys, y == .microseconds ? .logarithmic : .linear, label: y.label)
    }

    private static let (width, height) = (520.0, 260.0)
    private static let (left, right, top, bottom) = (72.0, 28.0, 14.0, 50.0)

    private func x(_ value: Double) -> Double { Self.left + xAxis.fraction(value) * (Self.width - Self.left - Self.right) }
    private func y(_ value: Double) -> Double { Self.height - Self.bottom - yAxis.fraction(value) * (Self.height - Self.top - Self.bottom) }

    var html: String {
        """
        <figure><figcaption>\(HTML.escaped(title))\(legend)</figcaption>
        <svg viewBox="0 0 \(Int(Self.width)) \(Int(Self.height))" role="img" aria-label="\(HTML.escaped(title))">
        \(grid)\(marksSVG)\(series.map(line).joined())</svg></figure>

        """
    }

    private var legend: String {
        guard series.count > 1 else { return "" }
        return "<span class=legend>" + series.map { "<span class=\"k c\($0.color)\">\(HTML.escaped($0.name))</span>" }.joined() + "</span>"
    }

    private var grid: String {
        var svg = ""
        for tick in yAxis.ticks {
            let position = Self.text(y(tick))
            svg += "<line class=grid x1=\(Self.text(Self.left)) x2=\(Self.text(Self.width - Self.right)) y1=\(position) y2=\(position) />"
            svg += "<text class=tick text-anchor=end dy=.32em x=\(Self.text(Self.left - 8)) y=\(position)>\(yAxis.label(tick))</text>\n"
        }
        for tick in xAxis.ticks {
            svg +=
                "<text class=tick text-anchor=middle x=\(Self.text(x(tick))) y=\(Self.text(Self.height - 28))>\(xAxis.label(tick))</text>\n"
        }
        let place = "x=\(Self.text((Self.left + Self.width - Self.right) / 2)) y=\(Self.text(Self.height - 6))"
        return svg + "<text class=tick text-anchor=middle \(place)>\(HTML.escaped(xTitle))</text>\n"
    }

    private var marksSVG: String {
        // Neighbouring labels get different lines, since their events may be a moment apart.
        marks.enumerated().map { index, mark in
            let position = Self.text(x(mark.at))
            return "<line class=mark x1=\(position) x2=\(position) y1=\(Self.text(Self.top)) y2=\(Self.text(Self.height - Self.bottom)) />"
                + "<text class=marked x=\(position) y=\(Self.text(Self.top + Double(index % 3) * 18)) dx=4 dy=.6em>\(HTML.escaped(mark.text))</text>\n"
        }.joined()
    }

    private func line(_ series: Series) -> String {
        // A missing value, such as the latency of an interval without operations, interrupts the line.
        var runs: [[(x: Double, y: Double)]] = [[]]
        for point in series.points {
            if point.y.isFinite { runs[runs.count - 1].append(point) } else { runs.append([]) }
        }
        let paths = runs.filter { !$0.isEmpty }.map { run in
            let points = run.map { "\(Self.text(x($0.x))),\(Self.text(y($0.y)))" }
            guard run.count > 1 else {
                return "<circle class=\"dot c\(series.color)\" r=2.5 cx=\(Self.text(x(run[0].x))) cy=\(Self.text(y(run[0].y))) />"
            }
            return
                "<polyline class=\"line c\(series.color)\(series.isDashed ? " dashed" : "")\" points=\"\(points.joined(separator: " "))\" />"
        }
        let dots =
            series.points.count > 40
            ? []
            : series.points.filter(\.y.isFinite).map { point in
                "<circle class=\"dot c\(series.color)\" r=2.5 cx=\(Self.text(x(point.x))) cy=\(Self.text(y(point.y)))>"
                    + "<title>\(HTML.escaped(series.name)), \(xAxis.label(point.x)): \(yAxis.label(point.y))</title></circle>"
            }
        return (paths + dots).joined(separator: "\n") + "\n"
    }

    private static func text(_ position: Double) -> String { Text.fixedPoint(position, digits: 1) }
}
