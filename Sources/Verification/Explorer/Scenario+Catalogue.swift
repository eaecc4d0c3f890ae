import DecreePaxos

/// The scenarios by name. The names must not change: documents, and the tables of which scenario finds which bug, refer to them.
extension Scenario {
    package static let all: [Scenario] =
        [oneLeader, twoLeaders, preVote, refusals, slowLeader, slowDisks] + [restart, restartLeader, recovery, catchUp]
        + [lease, leaseRestart, firstGrant, changingLeases, closedStream, quorumReads, newLeaderReads, handover] + [
            nodeLease, nodeLeaseLapse, nodeLeaseRestart, nodeLeaseAgain,
        ]
        + [fewerMembers, newMembers, witness, floor] + withRounds + withMarks + withReadLeases

    package static func named(_ name: String) -> Scenario? { all.first { $0.name == name } }

    static let quick = [Disk.immediate, .immediate, .immediate]
    static let nobody = [0, 0, 0]
    /// n1 and n2 are both candidates. n1 has the lower ballot.
    private static let bothStand = [Opening.prepare([0, 1]), .losePreVotes, .budgetsRefill]
    /// n1 leads. Its own entry is chosen and applied everywhere, and no message is in flight.
    static let leading = [Opening.prepare([0]), .settle([0, 1, 2]), .loseAll, .budgetsRefill]

    /// n1 leads with n3's promise, and has its lease if there are leases. n2 has a ballot too, and its `prepare` may reach anybody at any
    /// time.
    static let contested = [Opening.prepare([0, 1]), .losePreVotes, .settle([0, 2]), .loseProposals, .budgetsRefill]

    // MARK: Ballots, values, disks

    package static let oneLeader = Scenario(
        name: "one-leader", summary: "n1 stands and leads; every disk is slow",
        timeOutsMax: nobody, commandsMax: nobody, disks: [.slowInParts, .slowInParts, .slowInParts],
        opening: [.prepare([0]), .losePreVotes, .budgetsRefill])

    static let twoLeaders = Scenario(
        name: "two-leaders", summary: "n1 and n2 stand, n1 takes a command",
        timeOutsMax: nobody, commandsMax: [1, 0, 0], disks: quick, losesRefusals: true, opening: bothStand)

    static let preVote = Scenario(
        name: "pre-vote", summary: "n1 and n2 time out from the beginning, n1 takes a command; nothing reaches n3",
        timeOutsMax: [1, 1, 0], commandsMax: [1, 0, 0], disks: quick, deaf: [2])

    static let refusals = Scenario(
        name: "refusals", summary: "n1 and n2 stand and are told of each other's ballots",
        timeOutsMax: nobody, commandsMax: nobody, disks: quick, opening: bothStand)

    static let slowLeader = Scenario(
        name: "slow-leader", summary: "n1 and n2 stand; n1's disk is slow",
        timeOutsMax: nobody, commandsMax: nobody, disks: [.slowInParts, .immediate, .immediate], losesRefusals: true,
        opening: bothStand)

    static let slowDisks = Scenario(
        name: "slow-disks", summary: "n1 and n2 stand; every disk is slow",
        timeOutsMax: nobody, commandsMax: nobody, losesRefusals: true, opening: bothStand)

    static let floor = Scenario(
        name: "floor", summary: "the group begins at level 1; n1 leads and raises it, n2 stands; nothing reaches n3",
        timeOutsMax: [0, 1, 0], commandsMax: nobody, heartbeatsMax: [1, 1, 0], disks: quick, level: .v1, deaf: [2], losesRefusals: true,
        goals: [.floor], opening: leading)

    // MARK: Restarts

    static let restart = Scenario(
        name: "restart-between-write-and-sync", summary: "n1 and n2 stand; n3's disk is slow, and n3 crashes once",
        timeOutsMax: nobody, commandsMax: nobody, restartsMax: [0, 0, 1], restartsInAllMax: 1, restartsAreKnown: true,
        disks: [.immediate, .immediate, .slow], losesRefusals: true, opening: bothStand)

    static let restartLeader = Scenario(
        name: "restart-leader", summary: "n1 stands, leads, takes a command, crashes once, and stands again; nothing reaches n3",
        timeOutsMax: [1, 0, 0], commandsMax: [1, 0, 0], restartsMax: [1, 0, 0], restartsInAllMax: 1, restartsAreKnown: true,
        disks: [.slowInParts, .immediate, .immediate], deaf: [2], losesRefusals: true,
        opening: [.prepare([0]), .losePreVotes, .budgetsRefill])

    package static let recovery = Scenario(
        name: "recovery",
        summary: "n2, an earlier leader, holds a command that was never chosen; n1 has another value for its slot chosen; n2 stands again",
        timeOutsMax: [0, 1, 0], commandsMax: [1, 0, 0], disks: quick, losesRefusals: true,
        opening: [
            .happens(.timeOut, at: 1), .settle([0, 1, 2]), .happens(.command, at: 1), .loseAll,
            .happens(.timeOut, at: 0), .settle([0, 2]), .loseAll, .budgetsRefill,
        ])

    static let catchUp = Scenario(
        name: "catch-up",
        summary: "n2, an earlier leader, holds a command that was never chosen; n1 leads, n2 hears it, stands, fetches",
        timeOutsMax: [0, 1, 0], commandsMax: [1, 0, 0], heartbeatsMax: [1, 0, 0], disks: quick, losesRefusals: true,
        opening: [
            .happens(.timeOut, at: 1), .settle([0, 1, 2]), .happens(.command, at: 1), .loseAll,
            .happens(.timeOut, at: 0), .settle([0, 2]), .happens(.command, at: 0), .settle([0, 2]), .loseAll, .budgetsRefill,
        ])

    // MARK: Leases and reads

    static let lease = Scenario(
        name: "lease", summary: "n1 leads with n3, has a lease, and is read; n2's prepare is on its way all the time",
        settings: .leased, timeOutsMax: nobody, commandsMax: nobody, readsMax: [1, 0, 0], disks: quick,
        times: 2...4, losesRefusals: true, opening: contested)

    static let leaseRestart = Scenario(
        name: "lease-restart",
        summary: "n1 leads with n3, has a lease, and is read; n3, which granted it, crashes once; n2 has a ballot, and asks for promises",
        settings: .leased, timeOutsMax: [0, 1, 0], commandsMax: nobody, readsMax: [1, 0, 0],
        restartsMax: [0, 0, 1], restartsInAllMax: 1, disks: quick, times: 2...3, losesRefusals: true, opening: contested)

    static let firstGrant = Scenario(
        name: "first-grant",
        summary: "n1 leads with n3, begins to use leases, and is read; n3 has a slow disk, and crashes once; n2 asks for promises",
        settings: .leased.withoutLeases, timeOutsMax: [0, 1, 0], commandsMax: nobody, heartbeatsMax: [2, 0, 0], readsMax: [1, 0, 0],
        restartsMax: [0, 0, 1], restartsInAllMax: 1, restartsAreKnown: true, disks: [.immediate, .immediate, .slow], level: .v8,
        times: 2...2, losesRefusals: true, goals: [.newLeader], opening: contested + [.happens(.leasesBegin, at: 0)])

    /// n1 leads with n3. Its first lease has expired, and it now has a short one.
    private static let shortLease: [Opening] = exchange + [.pass(4), .happens(.heartbeat, at: 0), .settle([0, 2]), .budgetsRefill]

    static let changingLeases = Scenario(
        name: "changing-leases",
        summary: "n1 leads with n3 and is read; slow replies and lapses lengthen its lease; n2's prepare is on its way",
        settings: .changingLeases, timeOutsMax: nobody, commandsMax: nobody, heartbeatsMax: [1, 0, 0], readsMax: [1, 0, 0], disks: quick,
        times: 4...11, losesRefusals: true, goals: [.newLeader], opening: [.prepare([0, 1]), .losePreVotes] + shortLease)

    static let closedStream = Scenario(
        name: "closed-stream", summary: "n1 leads with n3's short lease, and is read; n3 takes it for dead, and stands before its timeout",
        settings: .changingLeases, timeOutsMax: [0, 0, 1], commandsMax: nobody, readsMax: [1, 0, 0], disks: quick, times: 4...10,
        losesRefusals: true, goals: [.newLeader], opening: [.prepare([0])] + shortLease + [.happens(.streamCloses, at: 2)])

    static let quorumReads = Scenario(
        name: "quorum-reads", summary: "no leases, and no rounds yet: n1 leads and is read, n2 stands at any time",
        timeOutsMax: [0, 1, 0], commandsMax: nobody, readsMax: [1, 0, 0], disks: quick, times: 1...2, losesRefusals: true,
        opening: leading)

    static let newLeaderReads = Scenario(
        name: "new-leader-reads",
        summary: "no leases: n1 leads with n3 until nothing reaches it any more; n2 recovers what was chosen, leads and is read",
        timeOutsMax: [0, 1, 0], commandsMax: [0, 1, 0], readsMax: [0, 1, 0], disks: quick, times: 1...2, deaf: [0], losesRefusals: true,
        opening: contested)

    static let handover = Scenario(
        name: "handover", summary: "n1 leads, has a lease, is read, and gives leadership away",
        settings: .leased, timeOutsMax: nobody, commandsMax: nobody, heartbeatsMax: [1, 0, 0], readsMax: [1, 0, 0],
        handoversMax: [1, 0, 0], disks: quick, times: 2...3, losesRefusals: true, opening: leading)

    // MARK: Leases between nodes

    /// n1 leads, and is quiescent together with n3. Only n2's `prepare` is in flight. This takes three heartbeats: n3 learns what is
    /// chosen, reports that it has applied it, and accepts the quiescence offer.
    static let quiescent: [Opening] = Array(
        [[.prepare([0, 1]), .losePreVotes], exchange, heartbeat, heartbeat, heartbeat, [.budgetsRefill]].joined())
    static let heartbeat = [Opening.happens(.heartbeat, at: 0)] + exchange
    static let exchange = [Opening.settle([0, 2]), .loseSent(by: [0, 2])]

    static let nodeLease = Scenario(
        name: "node-lease",
        summary: "n1 and n3 are quiescent, their nodes renew the lease, n1 is read; n2's prepare is on its way all the time",
        settings: .quiescent, timeOutsMax: nobody, commandsMax: nobody, readsMax: [1, 0, 0], disks: quick, times: 2...5,
        losesRefusals: true, opening: quiescent)

    static let nodeLeaseLapse = Scenario(
        name: "node-lease-lapse",
        summary: "n1 and n3 are quiescent, and their nodes have backed off, so the lease may lapse; n1 is read; n2's prepare is on its way",
        settings: .quiescent, timeOutsMax: nobody, commandsMax: nobody, readsMax: [1, 0, 0], disks: quick, times: 2...5,
        losesRefusals: true, nodeBackoff: 2, opening: quiescent)

    static let nodeLeaseRestart = Scenario(
        name: "node-lease-restart", summary: "n1 and n3 are quiescent, n1 is read; n3 crashes once; n2 has a ballot, and asks for promises",
        settings: .quiescent, timeOutsMax: [0, 1, 0], commandsMax: nobody, readsMax: [1, 0, 0], restartsMax: [0, 0, 1], restartsInAllMax: 1,
        restartsAreKnown: true, disks: quick, times: 2...4, losesRefusals: true, opening: quiescent)

    static let nodeLeaseAgain = Scenario(
        name: "node-lease-again", summary: "n1 and n3 are quiescent, n2's prepare wakes either, n1 offers quiescence again and is read",
        settings: .quiescent, timeOutsMax: nobody, commandsMax: nobody, heartbeatsMax: [1, 0, 0], readsMax: [1, 0, 0], disks: quick,
        times: 2...4, losesRefusals: true, opening: quiescent)

    // MARK: Members

    /// The next slot still needs a majority of all three, and the slot after it needs only n1.
    static let fewerMembers = Scenario(
        name: "fewer-members",
        summary: "n1 leads, becomes the only member with n3's vote, and takes two commands; n2, which has not heard of that, stands",
        settings: .timeless.with(alpha: 2), timeOutsMax: [0, 1, 0], commandsMax: [2, 0, 0], disks: quick, nextMembers: [0],
        losesRefusals: true, opening: leading + [.happens(.membersWanted, at: 0), .settle([0, 2])])

    /// The new voters can form a quorum that is disjoint from the old quorum.
    static let newMembers = Scenario(
        name: "new-members",
        summary: "n1, the only voter, has given n2 and n3 votes, and proposes a command; n3 stands; n2 does not know that it votes",
        settings: .changing, timeOutsMax: [0, 0, 1], commandsMax: nobody, disks: quick, learners: [1, 2], nextMembers: [0, 1, 2], deaf: [0],
        losesRefusals: true,
        opening: [
            .happens(.timeOut, at: 0), .settle([0, 1, 2]), .loseAll, .happens(.membersWanted, at: 0),
            // n3 learns from the first `prepare` that it is a voter, and answers the second.
            .settle([0, 2]), .settle([0, 2]), .loseAll, .happens(.command, at: 0),
        ])

    static let witness = Scenario(
        name: "witness",
        summary: "n1 has a command chosen with the witness n3, and proposes another; nothing reaches n1 any more; n2 and n3 time out",
        timeOutsMax: [0, 1, 1], commandsMax: [0, 1, 0], disks: quick, witnesses: [2], deaf: [0], losesRefusals: true,
        opening: leading + [.happens(.command, at: 0), .settle([0, 2]), .loseAll, .happens(.command, at: 0)])

    // MARK: A scenario that must fail

    /// Grants expire before the lease that depends on them. The scenario is not in `all`, because the exploration must find a violation.
    package static var shortGrants: Scenario {
        var settings = Settings.leased
        settings.lease = settings.lease + settings.lease
        settings.clockDriftPerMille = -600
        return Scenario(
            name: "short-grants", summary: "the leases of n1 outlast their grants; n2 stands", settings: settings, timeOutsMax: [0, 1, 0],
            commandsMax: nobody, heartbeatsMax: [1, 0, 0], readsMax: [1, 0, 0], disks: quick, times: 2...4, losesRefusals: true,
            opening: leading)
    }
}
