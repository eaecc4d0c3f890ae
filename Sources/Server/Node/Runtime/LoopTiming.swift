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
    private let iterationEndBatcher: IterationEndBatcher
    private var isStopped: Bool = false
    private let sharedTimer: SharedLoopTimer
    private var timerHandle = 0
    private var generator = SplitMix64(seed: .random(in: .min ... .max))
    private var isIterationRequested = false
    /// The owner's callbacks for the end of an event loop iteration, and for its deadline. They are set before any work arrives.
    var onIterationEnd: (() -> Void)?
    var onDeadline: (() -> Void)?

    init(iterationEndBatcher: IterationEndBatcher, sharedTimer: SharedLoopTimer) {
        self.iterationEndBatcher = iterationEndBatcher
        self.sharedTimer = sharedTimer
        timerHandle = sharedTimer.add { [weak self] in self?.onDeadline?() }
    }

    func random() -> UInt64 { generator.next() }

    func scheduleEndOfIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        iterationEndBatcher.add(self)
    }

    func finishIteration() {
        isIterationRequested = false
        onIterationEnd?()
    }

    /// Runs `work` at the end of the round, unless the shard has stopped: its files are then closing, and accept no more writes.
    func runAfterAllShardsEndIteration(_ work: @escaping () -> Void) {
        iterationEndBatcher.runAtEndOfRound { [self] in if !isStopped { work() } }
    }

    func wake(at instant: Instant) { sharedTimer.set(timerHandle, to: instant) }

    func stop() {
        isStopped = true
        onIterationEnd = nil
        onDeadline = nil
    }
}
