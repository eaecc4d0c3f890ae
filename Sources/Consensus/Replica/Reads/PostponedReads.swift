import DecreeShardState

/// The reads that the table can't answer until the log has reached their time. The later reads of their lines join them, or they would show an
/// earlier state.
struct PostponedReads {
    private var reads: [(query: Query, read: ReadQueue.Read)] = []
    /// The number of each line's first read here.
    private var firstNumbers: [ReadLines.Line: UInt64] = [:]
    /// Lines that wait only for their last reads to come back from the table.
    private var dueLines: Set<ReadLines.Line> = []

    var count: Int { reads.count }
    var hasDueLines: Bool { !dueLines.isEmpty }

    mutating func add(_ query: Query, _ read: ReadQueue.Read) {
        reads.append((query, read))
        if let line = read.line { firstNumbers[line] = min(firstNumbers[line] ?? .max, read.number) }
    }

    /// False unless an earlier read of its line is here.
    mutating func keepsBack(_ query: Query, _ read: ReadQueue.Read) -> Bool {
        guard !reads.isEmpty, let line = read.line, firstNumbers[line] ?? .max < read.number else { return false }
        add(query, read)
        return true
    }

    /// The reads to try again, in their order. `busyLines` still have reads at the table.
    mutating func take(hasLogAdvanced: Bool, busyLines: Set<ReadLines.Line>) -> [(query: Query, read: ReadQueue.Read)] {
        if hasLogAdvanced { dueLines = Set(firstNumbers.keys) }
        let ready: Set<ReadLines.Line> = dueLines.subtracting(busyLines)
        dueLines.subtract(ready)
        for line in ready { firstNumbers[line] = nil }
        let start: Int = reads.partition { $0.read.line.map(ready.contains) ?? hasLogAdvanced }
        defer { reads.removeSubrange(start...) }
        return reads[start...].sorted { $0.read.number < $1.read.number }
    }
}
