/// Tries every order in which two logs can apply the commands that move keys, and clients' writes (docs/protocol.md, "Moving keys").
package struct SplitExploration {
    package static let name = "split"

    private let attempts: Int
    private let writes: Int
    /// For each state after the first, how the search has reached it.
    private var origins: [(parent: Int, event: SplitState.Event)] = []
    package private(set) var transitions = 0

    package init(attempts: Int = 3, writes: Int = 2) {
        self.attempts = attempts
        self.writes = writes
    }

    package var summary: String { "two keys move to a new shard; \(attempts) attempts overlap, and clients write \(writes) times" }
    package var stateCount: Int { origins.count + 1 }
    package var depth: Int { events(to: origins.count).count }

    /// Searches breadth first, so the way to a violation is a shortest one. Call it once.
    package mutating func run(statesMax: Int) throws -> Exploration.Outcome {
        var states = [try SplitState(attempts: attempts, writes: writes)]
        var seen = Set(states)
        var current = 0
        while current < states.count {
            guard states.count <= statesMax else { return .notComplete("more than \(statesMax) states") }
            do {
                try states[current].check()
            } catch let violation as Violation {
                return .violated(Counterexample(violation, after: events(to: current).map(\.description)))
            }
            for event in states[current].events {
                var next = states[current]
                try next.carryOut(event)
                transitions += 1
                guard seen.insert(next).inserted else { continue }
                states.append(next)
                origins.append((current, event))
            }
            current += 1
        }
        return .complete
    }

    private func events(to state: Int) -> [SplitState.Event] {
        state == 0 ? [] : events(to: origins[state - 1].parent) + [origins[state - 1].event]
    }
}
