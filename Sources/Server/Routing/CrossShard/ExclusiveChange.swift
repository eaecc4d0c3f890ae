import Commands
import Paxos
import Replica
import Rows
import ShardState

/// Carries out a change of the function libraries under a lock on the cluster's lowest key. So racing changes reach all shards in one order.
final class ExclusiveChange: CoordinatedTask {
    typealias Completion = (ServiceReply) -> Void

    let startedAt: Instant
    private let coordinator: Coordinator
    private let connection: ConnectionID
    private let change: (@escaping Completion) -> Void
    private let completion: Completion
    private var attempt: Attempt?
    private var number: UInt64 = 0

    init(
        _ coordinator: Coordinator, _ connection: ConnectionID, change: @escaping (@escaping Completion) -> Void,
        completion: @escaping Completion
    ) {
        self.coordinator = coordinator
        self.connection = connection
        self.change = change
        self.completion = completion
        startedAt = coordinator.clock.now()
    }

    var wait: Wait { Wait(.coordinator, for: .shards, age: coordinator.clock.now() - startedAt, key: nil, connection: connection) }

    func tick() { attempt?.renew() }

    func begin() {
        number = coordinator.begin(self)
        lock()
    }

    private func lock() {
        let attempt: Attempt = Attempt(coordinator)
        self.attempt = attempt
        let key: Key = attempt.layout.firstKey
        attempt.layout.locate([key]) { [self] failure in
            if let failure { return finish(failure) }
            let shard: String = attempt.layout.holder(of: key) ?? ""
            coordinator.links.check([shard]) { [self] failure in
                if let failure { return failure == .belowLevel ? change(finish) : finish(failure) }
                attempt.lock([shard: Footprint([key], isExclusive: true)], runTime: coordinator.handOverMax) { [self] setback in
                    guard let setback else { return change { [self] in unlock(attempt, in: shard, after: $0) } }
                    attempt.release()
                    retry(after: setback)
                }
            }
        }
    }

    private func retry(after setback: Setback) {
        if case .final(let reply) = setback { return finish(reply) }
        guard coordinator.clock.now() - startedAt < coordinator.requestTimeout else { return finish(.outcome(.failed(.conflict))) }
        coordinator.clock.later(RouterClock.retryDelay * 4) { [self] in lock() }
    }

    /// A shard prepares nothing for a transaction whose lock it has ended. Another change may then have come between the steps of this one.
    private func unlock(_ attempt: Attempt, in shard: String, after reply: ServiceReply) {
        guard reply == .outcome(.done) else {
            attempt.release()
            return finish(reply)
        }
        let nothing: Attempt.Part = (Transaction(conditions: [], commands: []), [])
        attempt.commit([shard: nothing], mayWait: false, committed: { [self] _ in finish(reply) }) { [self] _ in
            finish(.failed(.partlyApplied))
        }
    }

    private func finish(_ reply: ServiceReply) {
        coordinator.end(task: number)
        completion(reply)
    }
}
