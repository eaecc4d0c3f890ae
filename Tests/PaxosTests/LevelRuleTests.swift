import DecreePaxos
import Testing

/// Tests when a group may use features that an older release does not know.
@Suite struct LevelRuleTests {
    private func levels(_ fixture: Fixture) -> [FeatureLevel] { fixture.members.map { fixture[$0].level } }

    @Test func featureLevelRisesOnceEveryMemberSupportsIt() throws {
        var fixture = try Fixture(supporting: .newest)
        try fixture.elect(n1)
        #expect(levels(fixture) == [.floor, .floor, .floor])
        try fixture.beat(n1, times: 4)
        #expect(levels(fixture) == [.newest, .newest, .newest])
        #expect(fixture.notices.count { $0 == .raisingFeatureLevel(.newest) } == 1)
        let last = fixture[n1].lastSlot
        try fixture.beat(n1, times: 20)
        #expect(fixture[n1].lastSlot == last, "once")
    }

    @Test(arguments: [FeatureLevel.newest, .floor])
    func initialLevelSurvivesRestartsAndLossOfAMember(oldest: FeatureLevel) throws {
        var fixture = try Fixture(supporting: .newest, isBootstrapped: false)
        fixture.supportedLevels[2] = oldest
        fixture.restart(n3)
        try fixture.live(3)
        try #require(fixture.groups.allSatisfy { $0.isBootstrapped && $0.leads == nil })
        for node in [n1, n2] { fixture.restart(node) }
        try fixture.elect(n1) { $0.to.node == n3 }
        #expect(fixture[n1].isReadable && fixture[n1].level == oldest)
    }

    @Test func initialMembersAgreeOnFeatureLevelWithoutFullConnectivity() throws {
        var fixture = try Fixture(supporting: .newest, isBootstrapped: false)
        try fixture.live(5) { $0.from.node != n1 && $0.to.node != n1 }
        #expect(fixture.groups.allSatisfy { $0.isBootstrapped && $0.status.initialFeatureLevel == .newest })
    }

    @Test func oldFormatIntroductionDoesNotLowerInitialFeatureLevel() throws {
        var fixture = try Fixture(supporting: .newest, isBootstrapped: false, drawing: [n1, n2, n3])
        let early = Message.introduction(Introduction(stage: .bootstrapping, members: [], wantsAnswer: false))
        for node in [n2, n3] { fixture.handle(early, from: node, at: n1) }
        try fixture.live(5)
        #expect(fixture.groups.allSatisfy { $0.isBootstrapped && $0.status.initialFeatureLevel == .newest })
    }

    @Test func levelDoesNotRiseWhileOneMemberIsOld() throws {
        var fixture = try Fixture(supporting: .newest)
        fixture.supportedLevels[2] = .floor
        fixture.restart(n3)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 30)
        #expect(levels(fixture) == [.floor, .floor, .floor])
        fixture.supportedLevels[2] = .newest
        fixture.restart(n3)
        try fixture.beat(n1, times: 30)
        #expect(levels(fixture) == [.newest, .newest, .newest])
    }

    /// A member that does not answer may return with its old program.
    @Test func levelDoesNotRiseWhileOneMemberIsUnreachable() throws {
        var fixture = try Fixture(supporting: .newest)
        try fixture.elect(n1) { $0.to.node == n3 || $0.from.node == n3 }
        for _ in 0..<30 {
            fixture.pass(fixture.settings.heartbeatInterval)
            fixture.tick(n1)
            try fixture.settle { $0.to.node == n3 || $0.from.node == n3 }
        }
        #expect(levels(fixture) == [.floor, .floor, .floor])
    }

    /// No older program can return: nodes refuse it.
    @Test func levelRisesToMinimumSupportedDespiteUnreachableMember() throws {
        var fixture = try Fixture(supporting: .newest, beginsAtFloor: false)
        try fixture.live(60) { $0.to.node == n3 || $0.from.node == n3 }
        #expect(levels(fixture) == [.floor, .floor, .v1])
    }

    /// A release with another default for α does not change the α of an existing group.
    @Test func levelAndAlphaSurviveARestart() throws {
        var settings = Settings()
        settings.alpha = 64
        var fixture = try Fixture(settings: settings, supporting: .newest)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 4)
        fixture.propose(["a"], at: n1)
        try fixture.settle()
        try fixture.beat(n1, times: 30)
        let ledger = fixture.ledgers[1]
        #expect(ledger.settings.last?.settings == ReplicatedSettings(level: .newest, alpha: 64))
        let group = Group(
            state: ledger.state(node: n2, appliedUpTo: ledger.chosenUpTo), appliedUpTo: ledger.chosenUpTo, firstMembers: fixture.members,
            preferredLeader: nil,
            settings: Settings(), at: fixture.now)
        #expect(group.level == .newest && group.settings.alpha == 64)
    }

    @Test func replacementWithAnOldReleaseIsRefused() throws {
        var settings = Settings()
        settings.alpha = 16
        var fixture = try Fixture(settings: settings, supporting: .newest)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 4)
        fixture.supportedLevels[2] = .floor
        try fixture.lose(n3, underLeader: n1)
        fixture.step(n1, .replacementWanted(n3))
        #expect(fixture.notices.contains(.replacement(of: n3, .refused(.isTooOld(for: .newest)))))
        fixture.supportedLevels[2] = .newest
        fixture.restart(n3)
        try fixture.live(10)
        fixture.step(n1, .replacementWanted(n3))
        #expect(fixture.notices.contains(.replacement(of: n3, .proposed(Incarnation(rawValue: 999)))))
        try fixture.live(30)
        fixture.install(from: n2, at: n3)
        #expect(fixture[n3].level == .newest, "the snapshot says it")
    }

    /// The log may delete the settings' entry as soon as the table has it.
    @Test func chosenSettingsArePersistedWithNextAcceptedEntry() throws {
        var fixture = try Fixture(supporting: .newest)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 2)
        #expect(fixture[n2].level == .newest && fixture.ledgers[1].settings.count == 1, "chosen, and nothing written since")
        fixture.propose(["a"], at: n1)
        try fixture.settle()
        #expect(fixture.ledgers[1].settings.map(\.settings.level) == [.floor, .newest])
    }

    /// The table may have applied more than the ledger's chosen index says. The next process then records the settings that were chosen in
    /// between.
    @Test func restartCopiesNewerSettingsFromTableToLedger() throws {
        var fixture = try Fixture(supporting: .newest)
        try fixture.elect(n1)
        try fixture.beat(n1, times: 2)
        let chosen = fixture[n2].chosenUpTo
        let ledger = fixture.ledgers[1]
        #expect(ledger.chosenUpTo < chosen && ledger.settings.count == 1, "the index lags")
        let known = ChosenSettings(slot: chosen, settings: ReplicatedSettings(level: .newest, alpha: fixture.settings.alpha))
        let state = ledger.state(node: n2, appliedUpTo: chosen)
        var group = Group(
            state: state, appliedUpTo: chosen, firstMembers: fixture.members, preferredLeader: nil, settings: fixture.settings,
            at: fixture.now)
        let output = group.step(.ticked(random: 0), at: fixture.now + fixture.settings.chosenIndexWriteDelay)
        #expect(output.write?.settings == [known])
        #expect(output.write?.chosenUpTo == chosen)
    }
}
