/// The counts of all benchmarks, by names like `ledger-turn-8 syncs`.
struct Results {
    private var counts: [String: (gate: Gate, value: Int)] = [:]

    /// The contents of a file of thresholds.
    var text: String { counts.map { "\($0.key) \($0.value.value)\n" }.sorted().joined() }

    /// Keeps the highest counts of three runs. A warm-up run before them pays the process's one-time costs.
    mutating func measure(_ name: String, _ gates: [Gate], _ run: () throws -> (counts: Counts, commands: Int)) throws {
        let runs = try (0...3).map { _ in try run() }.dropFirst()
        for gate in gates { counts["\(name) \(gate)"] = (gate, runs.map { $0.counts.value(of: gate, commands: $0.commands) }.max() ?? 0) }
    }

    /// A line for each count that differs from its threshold or has none, and for each threshold without a count.
    func differences(from text: String) -> [String] {
        var thresholds: [String: Int] = [:]
        for words in text.split(whereSeparator: \.isNewline).map({ $0.split(separator: " ") }) {
            thresholds[words.dropLast().joined(separator: " ")] = words.last.flatMap { Int($0) }
        }
        return Set(counts.keys).union(thresholds.keys).sorted().compactMap { name in
            guard let (gate, value) = counts[name] else { return "\(name) is not counted" }
            guard let threshold = thresholds[name] else { return "\(name) has no threshold" }
            return value - gate.tolerance...value + gate.tolerance ~= threshold ? nil : "\(name) is \(value), and not \(threshold)"
        }
    }
}
