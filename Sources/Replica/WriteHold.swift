internal import KeyValue
internal import Paxos

/// Keeps a leader's other writes out of the log while procedures run exclusively. It only helps them to get through: the conditions of their
/// effects are what makes them safe.
struct WriteHold {
    /// For so long procedures follow each other before the writes that wait get into the log.
    private static let slice = TimeSpan.milliseconds(5)

    private let replica: Replica
    private let timeMax: TimeSpan
    /// When the writes go on at the latest. A script may hang, or wait for those of other shards.
    private(set) var deadline = Instant.distantFuture
    /// Since when the table has had everything that was let through.
    private var drainedAt: Instant?

    init(_ replica: Replica, timeMax: TimeSpan) {
        self.replica = replica
        self.timeMax = timeMax
    }

    /// Begins to hold writes back, or goes on with it. Returns whether a procedure can run now. `areEffectsApplied` concerns those of
    /// earlier procedures.
    mutating func acquire(areEffectsApplied: Bool, at now: Instant) -> Bool {
        if let drainedAt, now >= drainedAt + Self.slice {
            if replica.proposals.hasHeldProposals { release() } else { beginSlice(at: now) }
        }
        if !replica.proposals.isHeld {
            replica.proposals.hold()
            deadline = now + timeMax
        }
        if drainedAt == nil, areEffectsApplied, replica.isDrained { beginSlice(at: now) }
        return drainedAt != nil
    }

    /// Whether a procedure could run exclusively at once.
    func lasts(at now: Instant) -> Bool { drainedAt.map { now < $0 + Self.slice || !replica.proposals.hasHeldProposals } ?? false }

    private mutating func beginSlice(at now: Instant) {
        drainedAt = now
        deadline = now + timeMax
    }

    mutating func release() {
        guard replica.proposals.isHeld else { return }
        replica.proposals.release()
        drainedAt = nil
        deadline = .distantFuture
        replica.timing.requestIteration()
    }
}

extension Replica {
    /// Whether a read of the table sees every command that is not held back.
    fileprivate var isDrained: Bool {
        proposals.isDrained && status.isReadable && !status.hasOpenProposals && status.chosenUpTo <= handedUpTo
    }

    /// Reads this replica's table as of the log's time, without a proof of leadership.
    func readAtLogTime(_ query: Query, for reader: Reader) {
        guard reads.count < limits.readsMax else { return answer(.readRefused(reader, .busy)) }
        handOverReads()
        reads.repeatNow(query, ReadQueue.Read(reader: reader, arrivedAt: timing.now, ballot: nil), table, at: ReadTime())
    }
}
