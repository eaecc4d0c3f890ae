import NIOCore
import Paxos
import Randomness
import Replica

/// The clock, random numbers and scheduling for one shard server, on its event loop.
final class LoopTiming: TimingPort {
    private let eventLoop: NIOIsolatedEventLoop
    private let alarm: LoopAlarm
    private var alarmNumber = 0
    private var generator = SplitMix64(seed: .random(in: .min ... .max))
    private var isIterationRequested = false
    /// The owner's callbacks for the end of an event loop iteration, and for its deadline. They are set before any work arrives.
    var endIteration: (() -> Void)?
    var woke: (() -> Void)?

    /// Has to be called on the event loop.
    init(eventLoop: any EventLoop, alarm: LoopAlarm) {
        self.eventLoop = eventLoop.assumeIsolated()
        self.alarm = alarm
        alarmNumber = alarm.add { [weak self] in self?.woke?() }
    }

    var now: Instant { BootClock.now }

    var stamp: Stamp { Stamp(rawValue: WallClock.microseconds() / 1000) }

    func random() -> UInt64 { generator.next() }

    func requestIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        eventLoop.execute { [self] in
            isIterationRequested = false
            endIteration?()
        }
    }

    func wake(at instant: Instant) { alarm.set(alarmNumber, to: instant) }

    func stop() {
        endIteration = nil
        woke = nil
    }
}
