import DecreePaxos
import DecreeVirtualWorld

/// The intensity of a run's faults. It depends on the seed, so that some runs are calm and others are not.
struct Faults {
    var syncDelay: ClosedRange<Int64>
    var stalledPerMille: Int
    var applyDelay: ClosedRange<Int64>
    /// The mean time between two faults anywhere in the cluster.
    var interval: Int64
    var commandInterval: ClosedRange<Int64>
    /// The error of every clock, in parts per million.
    var drift: ClosedRange<Int64>

    static let millisecond: Int64 = 1_000_000

    init(_ random: inout SeededRandom, _ network: VirtualNetwork) {
        let isCalm = random.isTrue(perMille: 200)
        network.lossPerMille = isCalm ? 0 : random.pick([0, 10, 50, 150])
        network.doublingPerMille = isCalm ? 0 : random.pick([0, 20, 100])
        network.stragglingPerMille = isCalm ? 0 : random.pick([0, 1, 10])
        let near: Int64 = random.pick([500, 5_000, 20_000])
        network.jitter = near...(near * random.pick([1, 2, 4]))
        syncDelay = (Self.millisecond / 5)...(Self.millisecond * random.pick([1, 5, 30]))
        stalledPerMille = random.pick([0, 0, 2])
        applyDelay = 0...(Self.millisecond * random.pick([1, 10, 100]))
        interval = random.pick([200, 500, 1500]) * Self.millisecond
        commandInterval = (Self.millisecond)...(Self.millisecond * random.pick([10, 40, 150]))
        drift = random.isTrue(perMille: 500) ? -10_000...10_000 : 0...0
    }

    /// Stops the faults. Delays and clock drift remain.
    mutating func stop() {
        stalledPerMille = 0
        syncDelay = (Self.millisecond / 5)...(5 * Self.millisecond)
        applyDelay = 0...(5 * Self.millisecond)
        commandInterval = (100 * Self.millisecond)...(300 * Self.millisecond)
    }
}
