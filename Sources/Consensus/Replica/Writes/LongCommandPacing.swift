import DecreeInvariants
import DecreePaxos

/// Decides when a leader proposes the next `Mutation.step`. A long command, such as one on a huge collection, is applied in steps, and each
/// such entry lets the table do one more. Other commands enter the log between two steps.
struct LongCommandPacing {
    /// With a distant quorum, the number of steps in flight is the round trip divided by this value. A single step in flight would leave
    /// the table idle most of the time. This many delay other commands by at most one round trip.
    private static let roundTripPerStepInFlight: TimeSpan = .milliseconds(10)
    private static let stepsInFlightRange: ClosedRange<Int> = 3...16

    /// Whether the table has unfinished long commands that need another step, as it last reported. Followers' tables report this too, so it
    /// is already known when a follower becomes leader.
    var tableNeedsNextStep: Bool = false { didSet { if !tableNeedsNextStep { stepSizer.reset() } } }
    private(set) var stepSizer: LongCommandStepSizer
    private var ballot: Ballot?
    private var stepsInFlight: Int = 0

    init(usualWork: UInt16) { stepSizer = LongCommandStepSizer(baseWorkUnitsPerStep: usualWork) }

    /// Returns true if the caller has to propose the next step of the long commands now, and counts that step as in flight.
    /// `roundTripIfDistant` is nil if the quorum is nearby.
    mutating func reserveStepIfDue(under ballot: Ballot, behind proposals: ProposalQueue, roundTripIfDistant farRoundTrip: TimeSpan?)
        -> Bool
    {
        invariant(tableNeedsNextStep, "a step is proposed only while the table wants one")
        if self.ballot != ballot {
            self.ballot = ballot
            stepsInFlight = 0
            stepSizer.reset()
        }
        // Also check that no step is in the proposal queue, so that steps do not pile up. `stepsInFlight` can be too low, since it is also
        // decremented when steps of an earlier leader are applied.
        let countMax = proposals.hasProposableCommand ? 1 : farRoundTrip.map(Self.stepsInFlightMax) ?? 1
        guard stepsInFlight < countMax, !proposals.hasQueuedLongCommandStep else { return false }
        stepsInFlight += 1
        return true
    }

    private static func stepsInFlightMax(_ roundTrip: TimeSpan) -> Int {
        min(
            max(Int(roundTrip.nanoseconds / roundTripPerStepInFlight.nanoseconds), stepsInFlightRange.lowerBound),
            stepsInFlightRange.upperBound)
    }

    mutating func recordEntriesGivenToTable(_ timing: any TimingPort) {
        if tableNeedsNextStep { stepSizer.recordEntriesGivenToTable(at: timing.now) }
    }

    mutating func recordCommandsApplied(_ commands: [AppliedCommand], hasMore: Bool, _ timing: any TimingPort) {
        if tableNeedsNextStep {
            stepSizer.recordStepsApplied(stepCount: commands.count { $0.kind == .longCommandStep }, hasMore: hasMore, at: timing.now)
        }
    }

    mutating func recordStepApplied() { stepsInFlight = max(0, stepsInFlight - 1) }
}
