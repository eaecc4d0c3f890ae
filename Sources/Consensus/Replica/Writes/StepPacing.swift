import DecreePaxos

/// When a leader proposes the next step of the deferred commands. Other commands enter the log between two steps.
struct StepPacing {
    /// Over a long distance, the table would be idle most of the time between a step and the next. So a step is in flight for each such part
    /// of the round trip. Other commands then wait for steps no longer than for the distance.
    private static let spacing: TimeSpan = .milliseconds(10)
    private static let farInFlightCounts: ClosedRange<Int> = 3...16

    /// What the table has reported last. It does so on every replica.
    var isWanted: Bool = false { didSet { if !isWanted { work.reset() } } }
    private(set) var work: StepWork
    private var ballot: Ballot?
    private var inFlightCount: Int = 0

    init(usualWork: UInt16) { work = StepWork(usual: usualWork) }

    /// Call it while a step is wanted. Returns true if the caller has to propose one. `farRoundTrip` is nil unless the quorum is far.
    mutating func takeStep(under ballot: Ballot, behind proposals: ProposalQueue, farRoundTrip: TimeSpan?) -> Bool {
        if self.ballot != ballot {
            self.ballot = ballot
            inFlightCount = 0
            work.reset()
        }
        // Steps must not pile up in the queue. The count alone does not prevent that: those of an earlier leader lower it too.
        let countMax: Int = proposals.hasWork ? 1 : farRoundTrip.map(Self.inFlightMax) ?? 1
        guard inFlightCount < countMax, !proposals.hasStep else { return false }
        inFlightCount += 1
        return true
    }

    private static func inFlightMax(_ roundTrip: TimeSpan) -> Int {
        min(max(Int(roundTrip.nanoseconds / spacing.nanoseconds), farInFlightCounts.lowerBound), farInFlightCounts.upperBound)
    }

    mutating func tableWasGivenEntries(_ timing: any TimingPort) { if isWanted { work.tableWasGivenEntries(at: timing.now) } }

    mutating func tableApplied(_ commands: [AppliedCommand], hasMore: Bool, _ timing: any TimingPort) {
        if isWanted { work.tableApplied(stepCount: commands.count { $0.kind == .step }, hasMore: hasMore, at: timing.now) }
    }

    mutating func stepApplied() { inFlightCount = max(0, inFlightCount - 1) }
}
