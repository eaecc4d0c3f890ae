import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeVirtualWorld

/// One process's `ShardAccess`, with its timers and its path to the network.
final class AccessLife {
    private unowned let life: NodeLife
    /// Nil once the process has ended.
    var shard: ShardAccess?
    private var isIterationRequested = false
    private var wakeNumber = 0

    init(_ life: NodeLife) { self.life = life }

    private func perform(at instant: Instant, _ body: @escaping (AccessLife) -> Void) {
        life.simulation.agenda.add(at: instant) { [weak self] in
            guard let self, shard != nil else { return }
            life.perform { body(self) }
        }
    }
}

extension AccessLife: NetworkPort {
    func flush() {}
    func send(_ envelope: Envelope, shard: ShardID) { life.simulation.fail("votes: \(life.node.id) has no replica, and sends \(envelope)") }

    func send(_ message: ServiceMessage, to receiver: NodeID, shard: ShardID) {
        life.simulation.transport.send(message, shard: shard, from: life.node, to: receiver)
    }
}

extension AccessLife: TimingPort {
    var now: Instant { life.node.clock.local(life.simulation.now) }
    var stamp: Stamp { Stamp(rawValue: life.node.wallClockMicroseconds / 1000) }
    func random() -> UInt64 { life.node.random.next() }

    func requestIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        perform(at: life.simulation.now + life.node.random.span(1...30)) { access in
            access.isIterationRequested = false
            access.shard?.endIteration()
        }
    }

    func wake(at instant: Instant) {
        wakeNumber += 1
        guard instant != .distantFuture else { return }
        perform(at: life.node.wakeTime(for: instant)) { [number = wakeNumber] access in
            if access.wakeNumber == number { access.shard?.woke() }
        }
    }
}
