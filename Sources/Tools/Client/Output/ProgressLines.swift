/// Prints a shard's progress whenever it changes.
package struct ProgressLines {
    package let output: (String) -> Void
    /// The last line that was printed for each shard.
    package var lines: [String: String] = [:]
    private var failureCounts: [String: Int] = [:]

    private static let quietFailuresMax = 4

    package init(output: @escaping (String) -> Void) { self.output = output }

    package mutating func report(_ line: String, of shard: String) {
        failureCounts[shard] = nil
        if lines.updateValue(line, forKey: shard) != line { output("\(shard): \(line)") }
    }

    /// Reports a step that will be retried. Nodes briefly refuse most steps, so only a persistent failure is printed.
    package mutating func report(_ error: QueryError, from node: String, of shard: String) {
        let count = failureCounts[shard, default: 0] + 1
        if count > Self.quietFailuresMax || error.code == .noperm { report(error.waitingMessage(for: node), of: shard) }
        failureCounts[shard] = count
    }
}
