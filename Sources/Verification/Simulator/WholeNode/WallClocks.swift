import DecreePaxos
import DecreeShardState
import DecreeVirtualWorld

/// The wall clocks of whole nodes. One of them may be far behind from the start. The others drift apart as their machines' clocks do.
struct WallClocks {
    let hasSlowOne: Bool
    private let right: [SimulatedNode]
    private var widestSpread: TimeSpan = .zero

    private static let slownessMilliseconds: Int64 = 3_000

    /// Only runs without faults may set `mayBeSlow`: a slow clock is outvoted only while the other members are up.
    init(_ nodes: [SimulatedNode], mayBeSlow: Bool, _ random: inout SeededRandom) {
        let slow = mayBeSlow && random.isTrue(perMille: 500) ? random.pick(nodes) : nil
        slow?.stampSkew -= Self.slownessMilliseconds
        hasSlowOne = slow != nil
        right = nodes.filter { $0 !== slow }
    }

    /// Sets all clocks to the latest one, if faults have left them so far apart that a merge has to wait for an operator.
    static func align(in simulation: Simulation) {
        let times = simulation.nodes.map { Int64($0.wallClockMicroseconds / 1000) }
        guard let earliest = times.min(), let latest = times.max(), latest - earliest > ClockReset.toleratedLeadMilliseconds else { return }
        for (node, time) in zip(simulation.nodes, times) {
            node.stampSkew += latest - time
            simulation.clockJumps(at: node.id)
        }
    }

    /// The largest difference seen so far between the correct clocks. Two groups may take their times from different clocks.
    mutating func spread() -> TimeSpan {
        let times = right.map { Int64($0.wallClockMicroseconds / 1000) }
        widestSpread = max(widestSpread, .milliseconds((times.max() ?? 0) - (times.min() ?? 0)))
        return widestSpread
    }
}
