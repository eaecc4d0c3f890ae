/// Prints a shard's progress whenever it changes.
package struct ProgressLines {
    package let output: (String) -> Void
    /// The last line of each shard.
    package var lines: [String: String] = [:]

    package init(output: @escaping (String) -> Void) { self.output = output }

    package mutating func report(_ line: String, of shard: String) {
        if lines.updateValue(line, forKey: shard) != line { output("\(shard): \(line)") }
    }
}
