/// The order in which a node opens the replicas that its start has deferred (docs/internals/start.md, "Many shards"). Replicas that nobody
/// asks for go by their ordinals, so that all nodes open a shard at about the same time.
package struct OpeningOrder: Sendable {
    /// Who waits for a replica, ascending by urgency.
    package enum Demand: Int, Sendable { case peer = 1, command }

    private var waiting: Set<Int> = []
    /// For each replica that was asked for: the most urgent demand, and the number of the latest.
    private var demands: [Int: (urgency: Int, number: Int)] = [:]
    private var demandCount: Int = 0

    package init() {}

    package mutating func add(_ ordinal: Int) { waiting.insert(ordinal) }

    /// Among equally urgent demands the latest comes first. A client or peer that still waits repeats it.
    package mutating func record(_ demand: Demand, for ordinal: Int) {
        demandCount += 1
        demands[ordinal] = (max(demand.rawValue, demands[ordinal]?.urgency ?? 0), demandCount)
    }

    package mutating func takeNext() -> Int? {
        let wanted = demands.lazy.filter { [waiting] in waiting.contains($0.key) }.max { $0.value < $1.value }?.key
        guard let next = wanted ?? waiting.min() else { return nil }
        demands[next] = nil
        return waiting.remove(next)
    }
}
