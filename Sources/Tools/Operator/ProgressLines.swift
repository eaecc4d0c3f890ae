/// Prints a shard's progress whenever it changes.
struct ProgressLines {
    let output: (String) -> Void
    /// The last line of each shard.
    var lines: [String: String] = [:]

    mutating func report(_ line: String, of shard: String) {
        if lines.updateValue(line, forKey: shard) != line { output("\(shard): \(line)") }
    }
}
