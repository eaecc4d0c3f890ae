import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeVirtualWorld

/// One process's `ShardAccess`, with its timers and its path to the network.
final class AccessProcess {
    private unowned let process: NodeProcess
    /// Nil once the process has ended.
    var shard: ShardAccess?
    private var isIterationRequested = false
    private var wakeNumber = 0
    private var wakesAt: Instant = .distantFuture

    init(_ process: NodeProcess) { self.process = process }

    func clockHasChanged() { wake(at: wakesAt) }

    private func perform(at instant: Instant, _ body: @escaping (AccessProcess) -> Void) {
        process.simulation.agenda.add(at: instant) { [weak self] in
            guard let self, shard != nil else { return }
            process.perform { body(self) }
        }
    }
}

extension AccessProcess: NetworkPort {
    func flush() {}
    func send(_ envelope: Envelope, shard: ShardID) {
        process.simulation.fail("votes: \(process.node.id) has no replica, and sends \(envelope)")
    }

    func send(_ message: ServiceMessage, to receiver: NodeID, shard: ShardID) {
        process.simulation.transport.send(message, shard: shard, from: process.node, to: receiver)
    }
}

extension AccessProcess: TimingPort {
    var now: Instant { process.node.clock.local(process.simulation.now) }
    var wallClockStamp: Stamp { Stamp(rawValue: process.node.wallClockMicroseconds / 1000) }
    func random() -> UInt64 { process.node.random.next() }

    func scheduleEndOfIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        perform(at: process.simulation.now + process.node.random.span(1...30)) { access in
            access.isIterationRequested = false
            access.shard?.endEventLoopIteration()
        }
    }

    func wake(at instant: Instant) {
        wakeNumber += 1
        wakesAt = instant
        guard instant != .distantFuture else { return }
        perform(at: process.node.wakeTime(for: instant)) { [number = wakeNumber] access in
            guard access.wakeNumber == number else { return }
            access.wakesAt = .distantFuture
            access.shard?.handleTimerFired()
        }
    }
}
