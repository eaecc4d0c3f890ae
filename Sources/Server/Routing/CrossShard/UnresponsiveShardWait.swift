import DecreePaxos
import DecreeReplica

/// Holds back a cross-shard write while one of its shards does not answer. The write joins the coordinator's per-key queues only once all
/// its shards answer.
final class UnresponsiveShardWait: CoordinatorTask {
    private let heldWrite: PerKeyWriteQueues.Write
    private let coordinator: Coordinator
    /// Called with nil once the shards answer, or with the reply with which the write fails.
    private let completion: (ServiceReply?) -> Void

    init(_ write: PerKeyWriteQueues.Write, _ coordinator: Coordinator, completion: @escaping (ServiceReply?) -> Void) {
        self.heldWrite = write
        self.coordinator = coordinator
        self.completion = completion
    }

    var startedAt: Instant { heldWrite.arrivedAt }

    var asWaitingCommand: WaitingCommand {
        var wait = WaitingCommand(
            .coordinator, for: .unresponsiveShard, timeWaited: coordinator.clock.now() - startedAt, firstKey: heldWrite.keys.first,
            connection: heldWrite.connection)
        wait.shardName = heldWrite.shardNames.filter(coordinator.shardLinks.isUnresponsive).min()
        return wait
    }

    func tick() {}

    func begin() {
        let number = coordinator.registerTask(self)
        let finish: (ServiceReply?) -> Void = { [self] failure in
            coordinator.unregister(task: number)
            completion(failure)
        }
        // Locate the keys again, since they may have moved away from the shard that does not answer.
        let layout = coordinator.currentShardLayout()
        layout.locateMovingKeys(Set(heldWrite.keys)) { [self] failure in
            guard failure == nil else { return finish(failure) }
            coordinator.shardLinks.checkShardsRespond(Set(heldWrite.keys.compactMap(layout.servingShard)).sorted(), completion: finish)
        }
    }
}
