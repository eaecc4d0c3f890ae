import DecreePaxos
import Testing

/// Tests commands of many megabytes.
@Suite struct OversizedEntryTests {
    private static let messageBytesMax: Int = 16 << 20

    /// n1 proposes a command that no other replica receives, restarts, and leads again. Returns the sizes of the commands that it applies.
    private func recoveredSizes(ofCommandWith byteCount: Int, voters: UInt16) throws -> [Int] {
        var fixture = try Fixture(voters)
        try fixture.elect(n1)
        fixture.step(n1, .proposed([[UInt8](repeating: 7, count: byteCount)], stamp: Stamp(rawValue: 1)))
        let write = try #require(fixture.unsynced[0])
        try fixture.ledgers[0].commit(write)
        fixture.mail = []
        fixture.restart(n1)
        fixture.pass(fixture.settings.electionTimeout * 4)
        try fixture.elect(n1)
        fixture.propose(["next"], at: n1, stamp: 2)
        try fixture.settle()
        return fixture.applied[0].compactMap { row in
            guard case .command(let command) = row.entry.content else { return nil }
            return command.count
        }
    }

    @Test(arguments: [false, true]) func announcedLargeCommandExtendsFollowersElectionTimeout(isAnnounced: Bool) throws {
        var fixture = try Fixture(leader: n1)
        fixture.step(n1, .longCommandAnnounced(byteCount: isAnnounced ? 64 << 20 : 100))
        try fixture.settle()
        fixture.pass(fixture.settings.electionTimeout * 4)
        #expect(!fixture[n1].leaseHolds(at: fixture.now), "it relies on no longer lease")
        fixture.tick(NodeID(rawValue: 2))
        #expect(fixture.mail.isEmpty == isAnnounced)
    }

    /// Release 0.2.0 has accepted commands that its own messages could not carry.
    @Test(arguments: [1, 3] as [UInt16]) func recoveryKeepsCommandAboveOldMessageSizeLimit(voters: UInt16) throws {
        #expect(try recoveredSizes(ofCommandWith: Self.messageBytesMax + 1, voters: voters) == [Self.messageBytesMax + 1, 4])
    }
}
