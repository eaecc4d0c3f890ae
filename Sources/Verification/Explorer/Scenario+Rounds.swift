import DecreePaxos

/// The scenarios of reads without a lease (docs/internals/reads.md, "Rounds"). Time stands still in most of them, as on a paused machine.
extension Scenario {
    static let withRounds: [Scenario] = [rounds, roundsRestart, roundsHandover, roundsQuiescent, roundsFewerMembers, roundsNewMembers]

    static let rounds = Scenario(
        name: "rounds", summary: "n1 leads and is read twice; n2 stands at any time", timeOutsMax: [0, 1, 0], commandsMax: nobody,
        readsMax: [2, 0, 0], disks: quick, level: .v8, losesRefusals: true, losesHeartbeats: true, goals: [.roundRead, .newLeader],
        opening: leading)

    static let roundsRestart = Scenario(
        name: "rounds-restart", summary: "n1 leads and is read; n3 has a slow disk, and crashes once; n2 stands", timeOutsMax: [0, 1, 0],
        commandsMax: nobody, readsMax: [1, 0, 0], restartsMax: [0, 0, 1], restartsInAllMax: 1, restartsAreKnown: true,
        disks: [.immediate, .immediate, .slow], level: .v8, losesRefusals: true, losesHeartbeats: true, goals: [.roundRead, .newLeader],
        opening: leading)

    static let roundsHandover = Scenario(
        name: "rounds-handover", summary: "n1 leads, takes a command of n3's clients, is read, and gives leadership away",
        timeOutsMax: nobody, commandsMax: [1, 0, 0], origins: [2], readsMax: [1, 0, 0], handoversMax: [1, 0, 0], disks: quick, level: .v8,
        losesRefusals: true, losesHeartbeats: true, goals: [.roundRead, .waitingRead, .newLeader],
        opening: leading + [.happens(.heartbeat, at: 0), .settle([0, 1, 2]), .loseAll, .budgetsRefill])

    static let roundsQuiescent = Scenario(
        name: "rounds-quiescent", summary: "n1 and n3 are quiescent without a lease, n1 is read; n2's prepare is on its way all the time",
        settings: .quiescent.withoutLeases, timeOutsMax: nobody, commandsMax: nobody, readsMax: [1, 0, 0], disks: quick, level: .v8,
        times: 2...3, losesRefusals: true, losesHeartbeats: true, goals: [.quiescentRoundRead, .newLeader], opening: quiescent)

    /// The new configuration needs no vote but n1's, and the old one still governs the next slot.
    static let roundsFewerMembers = Scenario(
        name: "rounds-fewer-members",
        summary: "n1 leads, becomes the only member with n3's vote, takes a command, and is read; n2, which has not heard of that, stands",
        settings: .timeless.with(alpha: 3), timeOutsMax: [0, 1, 0], commandsMax: [1, 0, 0], readsMax: [1, 0, 0], disks: quick, level: .v8,
        nextMembers: [0], losesRefusals: true, losesHeartbeats: true, goals: [.roundRead],
        opening: leading + [.happens(.membersWanted, at: 0), .settle([0, 2]), .loseAll])

    /// The old configuration needs no vote but n1's, and the new voters are a quorum without it.
    static let roundsNewMembers = Scenario(
        name: "rounds-new-members", summary: "n1, the only voter, gives n2 and n3 votes, takes a command, and is read; n3 stands",
        settings: .changing, timeOutsMax: [0, 0, 1], commandsMax: [1, 0, 0], readsMax: [1, 0, 0], disks: quick, learners: [1, 2],
        level: .v8, nextMembers: [0, 1, 2], losesRefusals: true, losesHeartbeats: true, goals: [.roundRead, .newLeader],
        opening: [
            .happens(.timeOut, at: 0), .settle([0, 1, 2]), .loseAll, .happens(.membersWanted, at: 0), .settle([0, 1, 2]),
            .settle([0, 1, 2]),
            .loseAll,
        ])
}
