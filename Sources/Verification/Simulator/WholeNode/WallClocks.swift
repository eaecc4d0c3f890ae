import DecreePaxos
import DecreeShardState
import DecreeVirtualWorld

/// The wall clocks of whole nodes. One of them may be far behind from the start. The others drift apart as their machines' clocks do.
struct WallClocks {
    let hasSlowOne: Bool
    private let right: [SimulatedNode]
    private var widestSpread: TimeSpan = .zero

    private static let slownessMilliseconds: Int64 = 3_000

    /// A slow clock is outvoted only while the other members are up, so `mayBeSlow` is for runs without faults.
    init(_ nodes: [SimulatedNode], mayBeSlow: Bool, _ random: inout SeededRandom) {
        let slow = mayBeSlow && random.isTrue(perMille: 500) ? random.pick(nodes) : nil
        slow?.stampSkew -= Self.slownessMilliseconds
        hasSlowOne = slow != nil
        right = nodes.filter { $0 !== slow }
    }

    /// Sets all clocks to the latest one, if faults have left them so far apart that a merge rightly waits for an operator.
    static func align(in simulation: Simulation) {
        let times: [Int64] = simulation.nodes.map { Int64($0.wallClockMicroseconds / 1000) }
        guard let earliest = times.min(), let latest = times.max(), latest - earliest > ClockReset.toleratedMilliseconds else { return }
        for (node, time) in zip(simulation.nodes, times) {
            node.stampSkew += latest - time
            simulation.clockJumps(at: node.id)
        }
    }

    /// The most by which the right clocks have differed. Two groups may take their times from different ones.
    mutating func spread() -> TimeSpan {
        let times = right.map { Int64($0.wallClockMicroseconds / 1000) }
        widestSpread = max(widestSpread, .milliseconds((times.max() ?? 0) - (times.min() ?? 0)))
        return widestSpread
    }
}
