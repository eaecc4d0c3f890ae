import DecreePaxos

/// Remembers roughly when this replica applied which slot, so that a leader can express a follower's lag as a time. A count of slots says
/// little, since a hundred may be a millisecond's writes or an hour's.
struct ApplyHistory {
    private struct Sample {
        let slot: Slot
        let takenAt: Instant
    }

    private static let samplingInterval = TimeSpan.milliseconds(1000)

    /// The samples, oldest first. Older ones are thinned out, so that about 150 samples cover a year.
    private var samples: [Sample] = []

    mutating func record(appliedUpTo slot: Slot, at now: Instant) {
        if let last = samples.last, slot <= last.slot || now - last.takenAt < Self.samplingInterval { return }
        samples.append(Sample(slot: slot, takenAt: now))
        for index in samples.indices.dropFirst().dropLast().reversed() {
            let newer = samples[index + 1].takenAt
            if (newer - samples[index - 1].takenAt) * 4 <= now - newer { samples.remove(at: index) }
        }
    }

    /// A lower bound on how long a follower that is at `slot` has lagged: the time since this replica applied a later slot. Zero if it has
    /// applied none, however long the shard has been idle.
    func lagTime(of slot: Slot, at now: Instant) -> TimeSpan {
        samples.first { $0.slot > slot }.map { now - $0.takenAt } ?? .zero
    }
}
