import DecreeInvariants
import DecreePaxos

/// Decides when a leader proposes the next `Mutation.step`. A long command, such as one on a huge collection, is applied in steps, and each
/// such entry lets the table do one more. Other commands enter the log between two steps.
struct StepPacing {
    /// If the round trip to the quorum is long, the number of steps in flight is that round trip divided by this. With only one in flight,
    /// the table would be idle most of the time. With this many, the steps delay other commands by at most one round trip.
    private static let roundTripPerStep: TimeSpan = .milliseconds(10)
    private static let farInFlightCounts: ClosedRange<Int> = 3...16

    /// Whether the table has unfinished long commands that need another step, as it last reported. Followers' tables report this too, so it
    /// is already known when a follower becomes leader.
    var isStepWanted: Bool = false { didSet { if !isStepWanted { work.reset() } } }
    private(set) var work: StepWork
    private var ballot: Ballot?
    private var inFlightCount: Int = 0

    init(usualWork: UInt16) { work = StepWork(baseWorkLimit: usualWork) }

    /// Returns true if the caller has to propose the next step of the long commands now, and counts that step as in flight.
    /// `roundTripIfDistant` is nil if the quorum is nearby.
    mutating func reserveStep(under ballot: Ballot, behind proposals: ProposalQueue, farRoundTrip: TimeSpan?) -> Bool {
        invariant(isStepWanted, "a step is proposed only while the table wants one")
        if self.ballot != ballot {
            self.ballot = ballot
            inFlightCount = 0
            work.reset()
        }
        // Also check that no step is queued, so that steps do not pile up. `stepsInFlight` alone can be too low, since it is also
        // decremented when an earlier leader's steps are applied.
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
