import DecreeCCounters

/// This thread's allocations and file operations. The difference of two readings is the work done between them.
struct Counts {
    var allocations = 0
    var reads = 0
    var writes = 0
    var bytesWritten = 0
    var syncs = 0

    /// The totals since the thread began.
    static var ofThread: Counts {
        let counters = call_counters_of_thread()
        var counts = Counts()
        counts.allocations = Int(counters.allocations)
        counts.reads = Int(counters.reads)
        counts.writes = Int(counters.writes)
        counts.bytesWritten = Int(counters.bytes_written)
        counts.syncs = Int(counters.syncs)
        return counts
    }

    /// Adds what this thread has done since `earlier`.
    mutating func add(since earlier: Counts) {
        let now = Self.ofThread
        allocations += now.allocations - earlier.allocations
        reads += now.reads - earlier.reads
        writes += now.writes - earlier.writes
        bytesWritten += now.bytesWritten - earlier.bytesWritten
        syncs += now.syncs - earlier.syncs
    }

    static func of(_ work: () throws -> Void) rethrows -> Counts {
        var counts = Counts()
        let before = ofThread
        try work()
        counts.add(since: before)
        return counts
    }
}
