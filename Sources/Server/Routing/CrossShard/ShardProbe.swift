import DecreePaxos
import DecreeReplica

/// Holds back a write of which one shard does not answer, until all its shards do. Only then does the write join the coordinator's per-key
/// queues.
final class ShardProbe: CoordinatedTask {
    private let write: KeyQueues.Write
    private let coordinator: Coordinator
    /// Called with nil once the shards answer, or with the reply with which the write fails.
    private let completion: (ServiceReply?) -> Void

    init(_ write: KeyQueues.Write, _ coordinator: Coordinator, completion: @escaping (ServiceReply?) -> Void) {
        self.write = write
        self.coordinator = coordinator
        self.completion = completion
    }

    var startedAt: Instant { write.arrivedAt }

    var wait: Wait {
        var wait = Wait(
            .coordinator, for: .silentShard, age: coordinator.clock.now() - startedAt, key: write.keys.first, connection: write.connection)
        wait.shard = write.shards.filter(coordinator.links.isSilent).min()
        return wait
    }

    func tick() {}

    func begin() {
        let number: UInt64 = coordinator.registerTask(self)
        let finish: (ServiceReply?) -> Void = { [self] failure in
            coordinator.unregister(task: number)
            completion(failure)
        }
        // Locate the keys again, since they may have moved away from the shard that does not answer.
        let layout: ShardLayout = coordinator.layout()
        layout.locate(Set(write.keys)) { [self] failure in
            guard failure == nil else { return finish(failure) }
            coordinator.links.checkAvailability(Set(write.keys.compactMap(layout.servingShard)).sorted(), completion: finish)
        }
    }
}
