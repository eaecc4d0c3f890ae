/// A state of a protocol between shards: each shard after its whole log, and the parties that send it commands.
protocol LogState: Hashable {
    associatedtype Event: CustomStringConvertible

    var events: [Event] { get }
    mutating func carryOut(_ event: Event) throws
    /// Throws a `Violation` if a property does not hold in this state.
    func check() throws
}

/// Tries every order in which two logs can apply the commands of a protocol between their shards.
package struct LogExploration {
    package struct Result {
        package let outcome: Exploration.Outcome
        package let stateCount: Int
        package let depth: Int
        package let transitions: Int
    }

    package static var all: [LogExploration] {
        let losses = [false, true].map { loss(attempts: 3, writes: 1, isMerge: $0) }
        return [split(attempts: 3, writes: 2), merge(attempts: 3, writes: 2)] + losses + [commit(recoveries: 2)]
    }

    package let name: String
    package let summary: String
    private let search: (_ statesMax: Int) throws -> Result

    /// See docs/internals/moving-keys.md.
    package static func split(attempts: Int, writes: Int) -> LogExploration {
        LogExploration(
            name: "split", summary: "two keys move to a new shard; \(attempts) attempts overlap, and clients write \(writes) times"
        ) {
            try search(from: SplitState(attempts: attempts, writes: writes), statesMax: $0)
        }
    }

    /// Like `split`, but the receiving shard has keys of its own, and may be flushed meanwhile.
    package static func merge(attempts: Int, writes: Int) -> LogExploration {
        LogExploration(
            name: "merge",
            summary:
                "two keys move to a shard that serves others; \(attempts) attempts overlap, clients write \(writes) times, and one flushes"
        ) {
            try search(from: SplitState(attempts: attempts, writes: writes, isMerge: true), statesMax: $0)
        }
    }

    /// See docs/internals/moving-keys.md, "A shard that begins empty".
    package static func loss(attempts: Int, writes: Int, isMerge: Bool) -> LogExploration {
        let kind = isMerge ? "merge" : "split"
        return LogExploration(name: "lost-\(kind)", summary: "the former shard of a \(kind) is lost at any step, and begins again empty") {
            try search(from: SplitState(attempts: attempts, writes: writes, isMerge: isMerge, losesFormer: true), statesMax: $0)
        }
    }

    /// See docs/internals/transactions.md, "Transactions across shards".
    package static func commit(recoveries: Int) -> LogExploration {
        LogExploration(name: "commit", summary: "two transactions write a key in each of two shards, beside \(recoveries) recoveries") {
            try search(from: CommitState(recoveries: recoveries), statesMax: $0)
        }
    }

    package func run(statesMax: Int) throws -> Result { try search(statesMax) }

    /// Searches breadth first, so a violation is found with a shortest trace.
    private static func search<State: LogState>(from first: State, statesMax: Int) throws -> Result {
        var states = [first]
        var seen: Set<State> = [first]
        var transitions = 0
        // The parent and the event that first led to each state, except the initial one.
        var origins: [(parent: Int, event: State.Event)] = []
        func events(to state: Int) -> [State.Event] { state == 0 ? [] : events(to: origins[state - 1].parent) + [origins[state - 1].event] }
        func result(_ outcome: Exploration.Outcome) -> Result {
            Result(outcome: outcome, stateCount: states.count, depth: events(to: origins.count).count, transitions: transitions)
        }
        var current = 0
        while current < states.count {
            guard states.count <= statesMax else { return result(.notComplete("more than \(statesMax) states")) }
            do {
                try states[current].check()
            } catch let violation as Violation {
                return result(.violated(Counterexample(violation, after: events(to: current).map(\.description))))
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
        return result(.complete)
    }
}
