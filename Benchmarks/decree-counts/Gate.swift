/// A count that is compared with a threshold. Bytes are per command. The others are per 1,000 commands, since a batch shares its costs.
enum Gate: CaseIterable {
    case allocations
    case reads
    case writes
    case bytesWritten
    case syncs

    /// By how much a count may differ from its threshold. The same work gives the same counts on every run. The tolerance covers one-off
    /// costs (a buffer that grows later, one more page), but not costs per command.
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
    /// The count in the gate's unit. It is rounded up, so that a rare event does not count as zero.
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
