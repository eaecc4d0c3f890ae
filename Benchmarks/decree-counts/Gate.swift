/// A count that is held against a threshold. Bytes are for one command, and the others for 1,000, since a batch shares what it costs.
enum Gate: CaseIterable {
    case allocations
    case reads
    case writes
    case bytesWritten
    case syncs

    /// By how much a count may differ from its threshold. The same work counts the same on every run; what is allowed is what happens
    /// once in a run (a buffer that grows later, a page more), and not with every command.
    var tolerance: Int {
        switch self {
        case .allocations: 10
        case .reads, .writes: 1
        case .bytesWritten: 8
        case .syncs: 0
        }
    }
}

extension Counts {
    /// Rounded up, so that what happens seldom is not nothing.
    func value(of gate: Gate, commands: Int) -> Int {
        func share(_ count: Int) -> Int { (count + commands - 1) / commands }
        return switch gate {
        case .allocations: share(1000 * allocations)
        case .reads: share(1000 * reads)
        case .writes: share(1000 * writes)
        case .bytesWritten: share(bytesWritten)
        case .syncs: share(1000 * syncs)
        }
    }
}
