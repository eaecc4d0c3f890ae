import DecreeBench
import Foundation

/// Writes an overview's figures into the pages and plots of a checkout. In a page it replaces only the text between the lines
/// `<!-- measured: NAME -->` and `<!-- end -->`.
package struct GeneratedDocs {
    package enum Block: String, CaseIterable {
        case headline, gain, setup, rates, load, steady, tables, memory, recovery, damage, machines, idle, wan, large, operations

        package var page: String { isInReadme ? "README.md" : "docs/performance.md" }

        var isInReadme: Bool { self == .headline || self == .gain }

        var parts: Set<Overview.Part> {
            switch self {
            case .headline, .setup, .rates, .load: Overview.Part.comparisons
            case .steady: [.steady]
            case .tables: [.tables, .hashes]
            case .memory: [.memory]
            case .gain, .machines: [.machines]
            case .idle: [.idle]
            case .recovery: [.recovery, .largeRecovery]
            case .damage: [.damage]
            case .wan: [.wan]
            case .large: [.large]
            case .operations: [.operations]
            }
        }
    }

    package enum Chart: String, CaseIterable {
        case throughput, latency, shards, recovery, restart, wan

        package var path: String { "docs/plots/\(rawValue).svg" }

        var parts: Set<Overview.Part> {
            switch self {
            case .throughput, .latency, .shards: Overview.Part.comparisons
            case .recovery, .restart: Block.recovery.parts
            case .wan: [.wan]
            }
        }
    }

    private let root: String

    /// Throws an error unless the pages have the markers of every block, and every folder is writable.
    package init(root: String) throws {
        self.root = root
        _ = try pages { _ in "" }
        for path in Block.allCases.map(\.page) + Chart.allCases.map(\.path) {
            let folder = URL(fileURLWithPath: "\(root)/\(path)").deletingLastPathComponent().path
            guard access(folder, W_OK) == 0 else {
                throw BenchFailure.usage("can't write into \(folder): \(String(cString: strerror(errno)))")
            }
        }
    }

    /// The parts that are not in `parts`, but are needed for a block or a plot that uses one of `parts`.
    static func parts(missingFrom parts: Set<Overview.Part>) -> [Overview.Part] {
        let begun = (Block.allCases.map(\.parts) + Chart.allCases.map(\.parts)).filter { !$0.isDisjoint(with: parts) }
        return Overview.Part.allCases.filter { begun.joined().contains($0) && !parts.contains($0) }
    }

    /// Writes the blocks and plots whose parts are all among the `measured` ones.
    package func write(_ figures: OverviewFigures, measured: Set<Overview.Part>) throws {
        let charts = Chart.allCases.filter { $0.parts.isSubset(of: measured) }
        // The pages are read again, since they may have been edited during the run.
        let texts = try pages { $0.parts.isSubset(of: measured) ? figures.markdown($0, measured: measured) : nil }
        let files = texts + charts.map { ($0.path, figures.chart($0).svg) }
        for (path, text) in files { try text.write(toFile: "\(root)/\(path)", atomically: true, encoding: .utf8) }
    }

    private func pages(_ markdown: (Block) -> String?) throws -> [(path: String, text: String)] {
        try Block.allCases.map(\.page).distinct.map { page in
            guard let text = try? String(contentsOfFile: "\(root)/\(page)", encoding: .utf8) else {
                throw BenchFailure.usage("can't read \(root)/\(page): --docs takes a checkout of Decree")
            }
            var lines = text.components(separatedBy: "\n")
            for block in Block.allCases where block.page == page {
                let opening = "<!-- measured: \(block.rawValue) -->"
                // If a block's end marker were missing, the text up to the next block's end marker would be overwritten.
                guard let first = lines.firstIndex(of: opening), lines.lastIndex(of: opening) == first,
                    let last = lines[(first + 1)...].firstIndex(where: { $0.hasPrefix("<!--") }), lines[last] == "<!-- end -->"
                else { throw BenchFailure.usage("\(root)/\(page) needs one line \(opening), and then a line <!-- end -->") }
                if let text = markdown(block) { lines.replaceSubrange(first + 1..<last, with: ["", text, ""]) }
            }
            return (page, lines.joined(separator: "\n"))
        }
    }
}
