import DecreeInvariants
import DecreePaxos

/// Decides when a leader proposes the next `Mutation.step`, the entry that lets the table continue its deferred commands. Other commands
/// enter the log between two steps.
struct StepPacing {
    /// With a far quorum, one step is in flight for each span of this length in the round trip. With a single step in flight, the table
    /// would be idle most of the time. With this many, other commands wait for steps no longer than for the round trip.
    private static let roundTripPerStep: TimeSpan = .milliseconds(10)
    private static let farInFlightCounts: ClosedRange<Int> = 3...16

    /// Whether the table has deferred commands that need a step, as it last reported. Followers track this too, since their tables report
    /// it too.
    var isStepWanted: Bool = false { didSet { if !isStepWanted { work.reset() } } }
    private(set) var work: StepWork
    private var ballot: Ballot?
    private var inFlightCount: Int = 0

    init(usualWork: UInt16) { work = StepWork(baseWorkLimit: usualWork) }

    /// Returns true if the caller has to propose a step now, and counts that step as in flight. `farRoundTrip` is nil if the quorum is
    /// near.
    mutating func reserveStep(under ballot: Ballot, behind proposals: ProposalQueue, farRoundTrip: TimeSpan?) -> Bool {
        invariant(isStepWanted, "a step is proposed only while the table wants one")
        if self.ballot != ballot {
            self.ballot = ballot
            inFlightCount = 0
            work.reset()
        }
        // Check the queue too, so that steps do not pile up there. `inFlightCount` may be too low, since an earlier leader's steps also
        // lower it.
        let countMax: Int = proposals.hasProposableCommand ? 1 : farRoundTrip.map(Self.inFlightMax) ?? 1
        guard inFlightCount < countMax, !proposals.hasQueuedStep else { return false }
        inFlightCount += 1
        return true
    }

    private static func inFlightMax(_ roundTrip: TimeSpan) -> Int {
        min(max(Int(roundTrip.nanoseconds / roundTripPerStep.nanoseconds), farInFlightCounts.lowerBound), farInFlightCounts.upperBound)
    }

    mutating func tableWasGivenEntries(_ timing: any TimingPort) { if isStepWanted { work.tableWasGivenEntries(at: timing.now) } }

    mutating func tableApplied(_ commands: [AppliedCommand], hasMore: Bool, _ timing: any TimingPort) {
        if isStepWanted { work.tableApplied(stepCount: commands.count { $0.kind == .step }, hasMore: hasMore, at: timing.now) }
    }

    mutating func stepApplied() { inFlightCount = max(0, inFlightCount - 1) }
}
