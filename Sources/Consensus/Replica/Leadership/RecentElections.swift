import DecreePaxos

/// Tells whether a group's leader keeps changing, by the elections that one replica has seen.
struct RecentElections {
    private static let electionCountWindow = TimeSpan.milliseconds(120_000)
    /// This many elections within `electionCountWindow` mean that the leadership is unstable. A rolling restart causes fewer.
    private static let unstableElectionCountMin = 6
    /// The leadership counts as stable again once one leader has stayed for this long.
    private static let stableLeaderTenureMin = TimeSpan.milliseconds(30_000)

    private var electionTimes: [Instant] = []
    private var lastElectedBallot = Ballot.zero
    private var lastConfigurationNumber: UInt64?

    /// Records an election, once for each ballot. A change of configuration resets the count, since a leader takes a new ballot for each
    /// configuration, which is no sign of trouble.
    mutating func record(_ elected: Ballot, configuration number: UInt64?, at now: Instant) {
        guard exchange(&lastElectedBallot, with: elected) != elected else { return }
        guard exchange(&lastConfigurationNumber, with: number) == number else { return electionTimes = [] }
        electionTimes.removeAll { now - $0 > Self.electionCountWindow }
        electionTimes.append(now)
    }

    /// Returns the number of elections in the last two minutes if the leadership is unstable: there were many, and the last one is recent.
    /// Otherwise returns nil.
    func countIfUnstable(at now: Instant) -> Int? {
        let count = electionTimes.count { now - $0 <= Self.electionCountWindow }
        guard count >= Self.unstableElectionCountMin, let last = electionTimes.last, now - last < Self.stableLeaderTenureMin else {
            return nil
        }
        return count
    }
}
