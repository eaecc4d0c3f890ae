import DecreePaxos
import DecreeShardState
import DequeModule

/// Carries commands and answers between the node that sends a command and the shard's leader. Messages to other nodes go over the network,
/// and those to this node through a queue.
final class ServiceMessageRouter {
    private let localNode: NodeID
    private let shard: ShardID
    private let network: any NetworkPort
    private let timing: any TimingPort
    private var localMessages: Deque<ServiceMessage> = []

    init(localNode: NodeID, shard: ShardID, network: any NetworkPort, timing: any TimingPort) {
        self.localNode = localNode
        self.shard = shard
        self.network = network
        self.timing = timing
    }

    func send(_ message: ServiceMessage, to destination: NodeID) {
        if destination == localNode {
            localMessages.append(message)
            timing.scheduleEndOfIteration()
        } else {
            network.send(message, to: destination, shard: shard)
        }
    }

    var queuedMessageCount: Int { localMessages.count }

    func takeNextMessage() -> ServiceMessage? { localMessages.popFirst() }
}
