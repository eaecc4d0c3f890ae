import DecreePaxos
import DecreeRandomness
import DecreeReplica

/// The clocks of this machine, which any thread may read.
protocol MachineClocks: Clocks {}

extension MachineClocks {
    var now: Instant { BootClock.now }
    var wallClockStamp: Stamp { Stamp(rawValue: WallClock.microseconds() / 1000) }
}

/// The clock, random numbers and scheduling for one shard server, on its event loop.
final class LoopTiming: TimingPort, MachineClocks {
    private let round: LoopRound
    private var isStopped: Bool = false
    private let alarm: LoopAlarm
    private var alarmNumber = 0
    private var generator = SplitMix64(seed: .random(in: .min ... .max))
    private var isIterationRequested = false
    /// The owner's callbacks for the end of an event loop iteration, and for its deadline. They are set before any work arrives.
    var endIteration: (() -> Void)?
    var woke: (() -> Void)?

    init(round: LoopRound, alarm: LoopAlarm) {
        self.round = round
        self.alarm = alarm
        alarmNumber = alarm.add { [weak self] in self?.woke?() }
    }

    func random() -> UInt64 { generator.next() }

    func scheduleEndOfIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        round.add(self)
    }

    func iterate() {
        isIterationRequested = false
        endIteration?()
    }

    /// Runs `work` at the end of the round, unless the shard has stopped: its files are then closing, and accept no more writes.
    func runAfterAllShardsEndIteration(_ work: @escaping () -> Void) { round.afterwards { [self] in if !isStopped { work() } } }

    func wake(at instant: Instant) { alarm.set(alarmNumber, to: instant) }

    func stop() {
        isStopped = true
        endIteration = nil
        woke = nil
    }
}
