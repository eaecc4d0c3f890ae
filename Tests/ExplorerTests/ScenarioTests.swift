import DecreeExplorer
import Testing

@Suite("Everything that can happen to a small group")
struct ScenarioTests {
    @Test(arguments: [Scenario.oneLeader, Scenario.recovery])
    func invariantsHoldInEveryReachableState(scenario: Scenario) {
        let exploration = Exploration(scenario)
        switch exploration.run(statesMax: 1 << 20, progress: { _ in }) {
        case .complete: break
        case .notComplete(let reason): Issue.record("\(scenario.name) is not complete: \(reason)")
        case .violated(let example):
            Issue.record("\(scenario.name): \(example.property)\n\(example.lines.joined(separator: "\n"))")
        }
        #expect(exploration.stateCount > 1000 && exploration.depth > 15)
    }

    @Test(arguments: ["marks-handover", "holders", "holder-admission"])
    func marksAndReadLeasesKeepAllInvariants(name: String) throws {
        invariantsHoldInEveryReachableState(scenario: try #require(Scenario.named(name)))
    }

    @Test func roundsKeepAllInvariants() throws {
        invariantsHoldInEveryReachableState(scenario: try #require(Scenario.named("rounds-restart")))
    }

    @Test func explorationIsIncompleteIfGoalStateIsNeverReached() {
        guard case .notComplete(let reason) = Exploration(.noHolders).run(statesMax: 1 << 20, progress: { _ in }) else {
            Issue.record("the missing read leases are not noticed")
            return
        }
        #expect(reason.contains("a read at a holder"))
    }

    @Test func explorationIsDeterministic() {
        let first = Exploration(.oneLeader)
        let second = Exploration(.oneLeader)
        _ = first.run(statesMax: 1 << 20) { _ in }
        _ = second.run(statesMax: 1 << 20) { _ in }
        #expect(first.stateCount == second.stateCount && first.transitions == second.transitions && first.depth == second.depth)
        #expect(first.replicaStateCounts == second.replicaStateCounts)
    }

    @Test func explorationIsIncompleteWhenStateLimitIsHit() {
        guard case .notComplete = Exploration(.oneLeader).run(statesMax: 100, progress: { _ in }) else {
            Issue.record("a hundred states are not all")
            return
        }
    }

    @Test func explorerFindsShortestStaleReadIfLeaseOutlastsGrants() throws {
        guard case .violated(let example) = Exploration(.shortGrants).run(statesMax: 1 << 20, progress: { _ in }) else {
            Issue.record("a stale read is not found")
            return
        }
        #expect(example.property.hasPrefix("a read sees the table at slot 1, and slot 2"))
        #expect(example.lines.contains { $0.contains("time passes") })
        #expect(example.eventCount == 9)
    }

    @Test func scenarioNamesAreUniqueAndCanBeLookedUp() {
        #expect(Set(Scenario.all.map(\.name)).count == Scenario.all.count)
        #expect(Scenario.all.allSatisfy { Scenario.named($0.name)?.name == $0.name })
        #expect(Scenario.named("no such thing") == nil)
    }

    @Test func keysMoveSafelyInEveryOrder() throws {
        try expectComplete(.split(attempts: 2, writes: 2))
        try expectComplete(.merge(attempts: 2, writes: 1))
    }

    @Test(arguments: [false, true]) func wipedShardDoesNotServeKeysThatMovedAway(isMerge: Bool) throws {
        try expectComplete(.loss(attempts: 2, writes: 1, isMerge: isMerge))
    }

    @Test func transactionsCommitAtomicallyInEveryOrder() throws { try expectComplete(.commit(recoveries: 1)) }

    private func expectComplete(_ exploration: LogExploration) throws {
        let result = try exploration.run(statesMax: 1 << 20)
        let outcome = result.outcome
        if case .complete = outcome { #expect(result.stateCount > 1000) } else { Issue.record("\(outcome)") }
    }
}
