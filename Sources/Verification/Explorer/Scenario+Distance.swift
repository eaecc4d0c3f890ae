import DecreePaxos

/// The scenarios of early learning and read leases (docs/internals/distance.md).
extension Scenario {
    static let withMarks: [Scenario] = [marks, marksNewLeader, marksRestart, marksHandover, marksQuiescent, marksMembers]
    static let withReadLeases: [Scenario] = [
        holders, holderAdmission, holderExcuse, holderNewLeader, holderHandover, holderRestart, holderLeaderRestart, holderQuiescent,
        holderWakes, holderMembers,
    ]

    private static let onlyThird: [[Int]] = [[2], [], []]
    private static let bothFollowers: [[Int]] = [[1, 2], [], []]
    private static let heartbeatToAll: [Opening] = [.happens(.heartbeat, at: 0), .settle([0, 1, 2]), .loseAll, .budgetsRefill]
    /// Like `leading`, and the followers also know what is chosen.
    private static let steady: [Opening] = leading + heartbeatToAll
    /// n1 leads with n3. Only n2's `prepare` is in flight.
    private static let rivalled: [Opening] = [.prepare([0, 1]), .losePreVotes] + exchange + [.budgetsRefill]

    /// n1 is quiescent together with n3. n2 has accepted the log, and has received no heartbeat.
    private static let quiescentWithoutSecond: [Opening] = Array(
        [
            [.prepare([0]), .settle([0, 2]), .loseHeartbeats, .settle([0, 1]), .loseAll], heartbeat, heartbeat, heartbeat, [.budgetsRefill],
        ]
        .joined())

    // MARK: Early learning

    static let marks = Scenario(
        name: "marks", summary: "n1 leads, takes two commands of n2's clients, and is read; the disks of both are slow",
        settings: .leased, timeOutsMax: nobody, commandsMax: [2, 0, 0], origins: [1], readsMax: [1, 0, 0],
        disks: [.slowInParts, .slowInParts, .immediate], times: 2...2, goals: [.earlyChoice, .waitingRead], opening: steady)

    static let marksNewLeader = Scenario(
        name: "marks-new-leader", summary: "no leases: n1 leads, n2 has a ballot, and each takes a command of n3's clients",
        timeOutsMax: nobody, commandsMax: [1, 1, 0], origins: [2], disks: quick, losesRefusals: true, losesHeartbeats: true,
        goals: [.earlyChoice, .newLeader], opening: rivalled)

    static let marksRestart = Scenario(
        name: "marks-restart", summary: "no leases: n1 takes a command of n3's clients; either crashes, with a slow disk; n2 stands",
        timeOutsMax: [0, 1, 0], commandsMax: [1, 0, 0], origins: [2], restartsMax: [1, 0, 1], restartsInAllMax: 1, restartsAreKnown: true,
        disks: [.slow, .immediate, .slow], losesRefusals: true, losesHeartbeats: true, goals: [.earlyChoice, .newLeader], opening: steady)

    static let marksHandover = Scenario(
        name: "marks-handover", summary: "n1 leads, takes a command of n3's clients, is read, and gives leadership away",
        settings: .leased, timeOutsMax: nobody, commandsMax: [1, 0, 0], origins: [2], readsMax: [1, 0, 0], handoversMax: [1, 0, 0],
        disks: quick, times: 2...2, losesRefusals: true, losesHeartbeats: true, goals: [.earlyChoice, .waitingRead, .newLeader],
        opening: steady)

    static let marksQuiescent = Scenario(
        name: "marks-quiescent", summary: "n1 and n3 are quiescent; n1 takes a command of n3's clients, and is read",
        settings: .quiescent, timeOutsMax: nobody, commandsMax: [1, 0, 0], origins: [2], readsMax: [1, 0, 0], disks: quick, times: 2...4,
        losesHeartbeats: true, goals: [.earlyChoice, .waitingRead], opening: quiescentWithoutSecond)

    static let marksMembers = Scenario(
        name: "marks-members", summary: "n1 has marked a command of n3's clients, becomes the only member, and takes another",
        settings: .leased.with(alpha: 3), timeOutsMax: nobody, commandsMax: [2, 0, 0], origins: [2], disks: quick, nextMembers: [0],
        times: 2...2, deaf: [1], losesRefusals: true, losesHeartbeats: true, goals: [.earlyChoice, .newMembers, .newLeader],
        opening: steady + [.happens(.command, at: 0), .happens(.membersWanted, at: 0)])

    // MARK: Read leases

    static let holders = Scenario(
        name: "holders", summary: "n2 and n3 hold read leases; n1 takes a command; all are read, and every disk is slow",
        settings: .leased.everywhere, timeOutsMax: nobody, commandsMax: [1, 0, 0], streams: bothFollowers, readsMax: [1, 1, 1],
        times: 10...10, goals: [.earlyChoice, .waitingRead, .holderRead], opening: steady)

    /// n3 misses the first entry, so the first heartbeat begins its trial. It catches up after the second.
    static let holderAdmission = Scenario(
        name: "holder-admission",
        summary: "n3 has passed its trial, gets a read lease and is read, while n1 takes a command of n2's clients",
        settings: .leased.everywhere, timeOutsMax: nobody, commandsMax: [1, 0, 0], origins: [1], streams: onlyThird,
        heartbeatsMax: [1, 0, 0], readsMax: [0, 0, 1], disks: [.slow, .immediate, .immediate], times: 10...10,
        goals: [.admission, .earlyChoice, .holderRead],
        opening: [.prepare([0]), .settle([0, 1]), .loseAll] + heartbeatToAll + heartbeatToAll)

    static let holderExcuse = Scenario(
        name: "holder-excuse", summary: "n1 takes a command of n2's clients, and waits for the holder n3 or excuses it; n3 is read",
        settings: .leased.everywhere, timeOutsMax: nobody, commandsMax: [1, 0, 0], origins: [1], streams: onlyThird,
        heartbeatsMax: [1, 0, 0], readsMax: [0, 0, 1], disks: quick, times: 10...12, losesHeartbeats: true,
        goals: [.excuse, .earlyChoice, .holderRead], opening: steady)

    static let holderNewLeader = Scenario(
        name: "holder-new-leader", summary: "n1 leads and renews n3's read lease; n3 is read; n2's prepare is on its way all the time",
        settings: .leased.everywhere, timeOutsMax: nobody, commandsMax: nobody, streams: onlyThird, readsMax: [0, 0, 1], disks: quick,
        times: 10...13, losesRefusals: true, losesHeartbeats: true, goals: [.holderRead, .newLeader],
        opening: rivalled + [.happens(.heartbeat, at: 0)])

    static let holderHandover = Scenario(
        name: "holder-handover", summary: "n2 and n3 hold read leases; n1 gives leadership to n2 while it renews n3's; n3 is read",
        settings: .leased.everywhere, timeOutsMax: [0, 1, 0], commandsMax: nobody, streams: bothFollowers, readsMax: [0, 0, 1],
        handoversMax: [1, 0, 0], disks: quick, times: 10...12, losesRefusals: true, losesHeartbeats: true,
        goals: [.holderRead, .newLeader],
        opening: steady + [.happens(.heartbeat, at: 0), .loseSentTo(1)])

    static let holderRestart = Scenario(
        name: "holder-restart", summary: "n3 holds a read lease, has a slow disk, crashes once, and is read; n1 takes a command",
        settings: .leased.everywhere, timeOutsMax: nobody, commandsMax: [1, 0, 0], streams: onlyThird, heartbeatsMax: [1, 0, 0],
        readsMax: [0, 0, 1], restartsMax: [0, 0, 1], restartsInAllMax: 1, disks: [.immediate, .immediate, .slow], times: 10...10,
        goals: [.leaseAfterRestart, .holderRead], opening: steady)

    static let holderLeaderRestart = Scenario(
        name: "holder-leader-restart",
        summary: "n3 holds a read lease and is read; n1, which renews it, crashes once; n2 asks for promises",
        settings: .leased.everywhere, timeOutsMax: [0, 1, 0], commandsMax: nobody, streams: onlyThird, readsMax: [0, 0, 1],
        restartsMax: [1, 0, 0], restartsInAllMax: 1, restartsAreKnown: true, disks: quick, times: 10...12, losesRefusals: true,
        losesHeartbeats: true, goals: [.holderRead, .newLeader], opening: rivalled + [.happens(.heartbeat, at: 0)])

    static let holderQuiescent = Scenario(
        name: "holder-quiescent",
        summary: "n1 and n3 are quiescent, their nodes renew n3's read lease, n3 is read; n2's prepare is on its way all the time",
        settings: .quiescent.everywhere, timeOutsMax: nobody, commandsMax: nobody, streams: onlyThird, readsMax: [0, 0, 1], disks: quick,
        times: 10...13, losesRefusals: true, losesHeartbeats: true, goals: [.nodeRenewal, .holderRead, .newLeader], opening: quiescent)

    static let holderWakes = Scenario(
        name: "holder-wakes", summary: "n1 and n3 are quiescent, their nodes renew n3's read lease, n3 is read; n1 takes a command",
        settings: .quiescent.everywhere, timeOutsMax: nobody, commandsMax: [1, 0, 0], streams: onlyThird, heartbeatsMax: [1, 0, 0],
        readsMax: [0, 0, 1], disks: quick, times: 10...12, losesHeartbeats: true, goals: [.nodeRenewal, .holderRead, .excuse],
        opening: quiescentWithoutSecond)

    static let holderMembers = Scenario(
        name: "holder-members", summary: "n3 holds a read lease and is read; n1 becomes the only member, which n2 has accepted",
        settings: .leased.everywhere.with(alpha: 2), timeOutsMax: [1, 0, 0], commandsMax: nobody, streams: onlyThird,
        heartbeatsMax: [1, 0, 0], readsMax: [0, 0, 1], disks: quick, nextMembers: [0], times: 10...12, deaf: [1], losesRefusals: true,
        losesHeartbeats: true, goals: [.holderRead, .excuse, .newMembers, .newLeader],
        opening: steady + [.happens(.membersWanted, at: 0), .settle([0, 1]), .loseSent(by: [1])])

    // MARK: A scenario that must fail

    /// Without streams, no replica gets a read lease. The scenario is not in `all`, because the exploration must report the missed goals.
    package static var noHolders: Scenario {
        var scenario = holders
        scenario.streams = [[], [], []]
        return scenario
    }
}
