import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct SessionsTests {
    @Test func retryReturnsStoredOutcomeWithoutReapplying() throws {
        var shard = try Shard()
        let mutations: [Mutation] = [
            .increment("n"), .append("a", "x"), .set("s", "1", .ifAbsent), .write(GetAndDelete(key: bytes("s"))), .delete("a"),
        ]
        var outcomes: [Outcome] = []
        for (index, mutation) in mutations.enumerated() { outcomes.append(try shard.send(mutation, sequence: UInt64(index + 1))) }
        let rows = shard.table.rows
        for (index, mutation) in mutations.enumerated().reversed() {
            #expect(try shard.send(mutation, sequence: UInt64(index + 1)) == outcomes[index])
        }
        #expect(shard.table.rows == rows)
        #expect(outcomes[2] == .set(isApplied: true, previous: nil))
    }

    @Test func outOfOrderCommandsAreEachAppliedOnce() throws {
        var shard = try Shard()
        for sequence in [5, 2, 4, 1] as [UInt64] { #expect(try shard.send(.append("a", "\(sequence)"), sequence: sequence) != .done) }
        for sequence in [1, 2, 4, 5] as [UInt64] { try shard.send(.append("a", "again"), sequence: sequence) }
        try shard.send(.append("a", "3"), sequence: 3)
        #expect(try shard.value("a") == "52413")
    }

    @Test func answeredCommandIsNotAppliedAgain() throws {
        var shard = try Shard()
        try shard.send(.increment("n"), sequence: 1)
        try shard.send(.increment("n"), sequence: 2, answeredBelow: 2)
        #expect(try shard.send(.increment("n"), sequence: 1) == .failed(.alreadyAnswered))
        // A late command with a lower `answeredBelow` does not move the limit back.
        #expect(try shard.send(.increment("n"), sequence: 1, answeredBelow: 1) == .failed(.alreadyAnswered))
        #expect(try shard.send(.increment("n"), sequence: 2) == .integer(2))
        #expect(try shard.value("n") == "2")
    }

    @Test func commandOfUnknownSessionIsRefused() throws {
        var shard = try Shard()
        let other = SessionID(node: 2, random: 1)
        #expect(try shard.send(.increment("n"), sequence: 1, session: other) == .failed(.noSession))
        #expect(try shard.send(.keepSession(), sequence: 1, session: other) == .failed(.noSession))
        #expect(shard.table.rows.count == 0)
        #expect(shard.table.sessions.count == 1)
    }

    @Test func aSessionExpiresAfterItsTimeToLive() throws {
        var shard = try Shard(timeToLive: 100)
        shard.stamp += 100
        #expect(try shard.send(.increment("n"), sequence: 1) == .integer(1))
        shard.stamp += 100
        #expect(try shard.send(.keepSession(), sequence: 0) == .done)
        shard.stamp += 101
        #expect(try shard.send(.keepSession(), sequence: 0) == .failed(.noSession))
        #expect(try shard.send(.increment("n"), sequence: 1) == .failed(.noSession))
        #expect(try shard.value("n") == "1")
    }

    @Test func anExpiredSessionIsNotOpenedAgain() throws {
        var shard = try Shard(timeToLive: 100)
        try shard.send(.increment("n"), sequence: 1)
        shard.stamp += 101
        #expect(try shard.send(.openSession(timeToLive: 100), sequence: 0) == .failed(.noSession))
        #expect(try shard.send(.increment("n"), sequence: 1) == .failed(.noSession))
    }

    @Test func sessionWithMaximumTTLNeverExpires() throws {
        var shard = try Shard(timeToLive: .max)
        shard.stamp = .max
        #expect(try shard.send(.keepSession(), sequence: 0) == .done)
    }

    @Test func reopeningSessionKeepsItsOutcomesAndTTL() throws {
        var shard = try Shard(timeToLive: 100)
        try shard.send(.increment("n"), sequence: 1)
        shard.stamp += 60
        #expect(try shard.send(.openSession(timeToLive: 1), sequence: 0) == .done)
        shard.stamp += 60
        #expect(try shard.send(.increment("n"), sequence: 1) == .integer(1))
        #expect(try shard.value("n") == "1")
    }

    @Test func expiredSessionsAreRemovedWhenAnotherOpens() throws {
        var shard = try Shard(timeToLive: 100)
        let second = SessionID(node: 0, random: 1)
        let third = SessionID(node: 9, random: 1)
        shard.stamp += 50
        try shard.send(.openSession(timeToLive: 100), sequence: 0, session: second)
        _ = shard.table.takeSessionChanges()
        shard.stamp += 60
        #expect(shard.table.sessions.count == 2)
        try shard.send(.openSession(timeToLive: 100), sequence: 0, session: third)
        #expect(shard.table.sessions.session(Shard.session) == nil)
        let changes = shard.table.takeSessionChanges()
        #expect(changes.removed == [Shard.session])
        #expect(changes.changed.map(\.id) == [third])
        #expect(shard.table.takeSessionChanges().isEmpty)
    }

    @Test func sessionRefusesCommandsAtOutcomeCountLimit() throws {
        var shard = try Shard()
        let limit = UInt64(Sessions.sequenceDistanceMax)
        for sequence in 1...limit { try shard.send(.increment("n"), sequence: sequence) }
        let applied = try shard.value("n")
        #expect(try shard.send(.increment("n"), sequence: limit + 1) == .failed(.sessionFull))
        #expect(try shard.send(.increment("n"), sequence: .max) == .failed(.sessionFull))
        #expect(try shard.send(.increment("n"), sequence: 7) == .integer(7))
        #expect(try shard.value("n") == applied)
        // A refusal is not kept as an outcome. Once the session has capacity again, the same command applies.
        #expect(try shard.send(.increment("n"), sequence: limit + 1, answeredBelow: 2) == .integer(Int64(limit) + 1))
    }

    @Test func sessionRefusesCommandsAtOutcomeByteLimit() throws {
        var shard = try Shard()
        let value = [UInt8](repeating: 1, count: Sessions.outcomeBytesMax / 4)
        let key = bytes("a")
        for sequence in 1...5 as ClosedRange<UInt64> {
            let outcome = try shard.send(.write(SetString(key: key, value: value, returnsPrevious: true)), sequence: sequence)
            #expect(outcome == .set(isApplied: true, previous: sequence == 1 ? nil : value))
        }
        #expect(try shard.send(.increment("n"), sequence: 6) == .failed(.sessionFull))
        #expect(try shard.send(.increment("n"), sequence: 6, answeredBelow: 3) == .integer(1))
    }

    @Test func shardRefusesNewSessionAtSessionLimit() throws {
        var shard = try Shard(timeToLive: 100)
        for number in 1..<UInt64(Sessions.sessionsMax) {
            #expect(try shard.send(.openSession(timeToLive: 100), sequence: 0, session: SessionID(node: 2, random: number)) == .done)
        }
        let late = SessionID(node: 3, random: 1)
        #expect(try shard.send(.openSession(timeToLive: 100), sequence: 0, session: late) == .failed(.sessionFull))
        #expect(try shard.send(.increment("n"), sequence: 1) == .integer(1))
        shard.stamp += 101
        #expect(try shard.send(.openSession(timeToLive: 100), sequence: 0, session: late) == .done)
        #expect(shard.table.sessions.count == 1)
    }

    /// Opens a session as a leader of feature level 7 does.
    private func openMarked(_ session: SessionID, in shard: inout Shard) throws -> Outcome {
        var bytes = SessionCommand(session: session, sequence: 0, answeredBelow: 1, mutation: .openSession(timeToLive: 10_000)).bytes
        SessionCommand.allowClosingAnotherSession(in: &bytes)
        return try shard.table.apply(try SessionCommand(bytes: bytes), slot: shard.table.appliedUpTo + 1, stamp: shard.stamp)
    }

    /// Node 1 has the oldest session. Node 2 has all others, of which the first has applied a command.
    private func shardAfterCrashLoop() throws -> Shard {
        var shard = try Shard(timeToLive: 10_000)
        for number in 1..<UInt64(Sessions.sessionsMax) {
            shard.stamp += 1
            try shard.send(.openSession(timeToLive: 10_000), sequence: 0, session: SessionID(node: 2, random: number))
            if number == 1 { try shard.send(.increment("n"), sequence: 1, session: SessionID(node: 2, random: 1)) }
        }
        return shard
    }

    @Test(arguments: [2, 3] as [UInt16]) func sessionLimitEvictsOldestSessionOfNodeWithMostSessions(opener: UInt16) throws {
        var shard = try shardAfterCrashLoop()
        #expect(try openMarked(SessionID(node: opener, random: 5000), in: &shard) == .done)
        #expect(try shard.send(.keepSession(), sequence: 2, session: SessionID(node: 2, random: 1)) == .failed(.noSession))
        #expect(try shard.send(.keepSession(), sequence: 2, session: SessionID(node: 2, random: 2)) == .done)
        #expect(try shard.send(.keepSession(), sequence: 2) == .done)
    }

    @Test func delayedCommandsOfClosedSessionAreRefused() throws {
        var shard = try shardAfterCrashLoop()
        let closed = SessionID(node: 2, random: 1)
        _ = try openMarked(SessionID(node: 2, random: 5000), in: &shard)
        shard.table = ReferenceTable(machine: StateMachine(sessions: try Sessions(records: shard.table.sessions.records)))
        shard.stamp += 5000
        _ = try openMarked(SessionID(node: 2, random: 5001), in: &shard)
        #expect(try openMarked(closed, in: &shard) == .failed(.noSession))
        #expect(try shard.send(.increment("n"), sequence: 1, session: closed) == .failed(.noSession))
    }

    @Test func closedSessionsAreBoundedAndExpire() throws {
        let noOutcomes = try Shard().table.sessions.records[0].results
        let records = (1...UInt64(Sessions.rememberedSessionsMax)).map {
            SessionRecord(id: SessionID(node: 2, random: $0), timeToLive: 0, lastStamp: 2000, answeredBelow: 1, results: noOutcomes)
        }
        var shard = try Shard(machine: StateMachine(sessions: try Sessions(records: records)))
        #expect(try openMarked(Shard.session, in: &shard) == .failed(.sessionFull))
        shard.stamp = 2001
        #expect(try openMarked(Shard.session, in: &shard) == .done)
        #expect(shard.table.sessions.count == 1)
    }

    @Test func sessionEvictionFlagIsRefusedInAClientsProposal() throws {
        var bytes = SessionCommand(session: Shard.session, sequence: 0, answeredBelow: 1, mutation: .openSession(timeToLive: 1)).bytes
        SessionCommand.allowClosingAnotherSession(in: &bytes)
        #expect(try SessionCommand(bytes: bytes).bytes == bytes)
        #expect(!SessionCommand.isReadable(bytes, atLevel: 7))
    }

    @Test func acknowledgingAnySequenceNumberFreesEarlierOutcomes() throws {
        var shard = try Shard()
        for sequence in 1...300 as ClosedRange<UInt64> {
            try shard.send(.increment("n"), sequence: sequence, answeredBelow: sequence > 20 ? sequence - 20 : 1)
        }
        #expect(shard.table.sessions.session(Shard.session)?.outcomeCache.usedCellCount == 21)
        #expect(try shard.send(.increment("n"), sequence: 290) == .integer(290))
        #expect(try shard.send(.increment("n"), sequence: .max - 1, answeredBelow: .max) == .failed(.alreadyAnswered))
        #expect(try shard.send(.increment("n"), sequence: .max, answeredBelow: .max) == .integer(301))
        #expect(try shard.send(.increment("n"), sequence: .max, answeredBelow: .max) == .integer(301))
        #expect(shard.table.sessions.session(Shard.session)?.outcomeCache.byteCount == Outcome.integer(0).byteCount)
    }

    /// A new leader may recover the end of a series of commands whose beginning was lost.
    @Test func commandIsNotAppliedBeforeItsPredecessor() throws {
        var shard = try Shard()
        #expect(try shard.send(.set("k", "second"), sequence: 2, previous: 1) == .failed(.outOfOrder))
        #expect(try shard.send(.set("k", "first"), sequence: 1) == .set(isApplied: true, previous: nil))
        #expect(try shard.send(.set("k", "second"), sequence: 2, previous: 1) == .set(isApplied: true, previous: nil))
        #expect(try shard.value("k") == "second")
        // A previous command that was already answered need not be present.
        #expect(try shard.send(.set("k", "fifth"), sequence: 5, answeredBelow: 5, previous: 4) == .set(isApplied: true, previous: nil))
    }
}
