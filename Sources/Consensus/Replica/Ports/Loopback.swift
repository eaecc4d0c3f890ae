import DecreePaxos
import DecreeShardState
import DequeModule

/// Carries commands and answers between the node that sends a command and the shard's leader. Messages to other nodes go over the network,
/// and those to this node through a queue.
final class Loopback {
    private let node: NodeID
    private let shard: ShardID
    private let network: any NetworkPort
    private let timing: any TimingPort
    private var queue: Deque<ServiceMessage> = []

    init(node: NodeID, shard: ShardID, network: any NetworkPort, timing: any TimingPort) {
        self.node = node
        self.shard = shard
        self.network = network
        self.timing = timing
    }

    func send(_ message: ServiceMessage, to destination: NodeID) {
        if destination == node {
            queue.append(message)
            timing.requestIteration()
        } else {
            network.send(message, to: destination, shard: shard)
        }
    }

    var count: Int { queue.count }

    func takeNextMessage() -> ServiceMessage? { queue.popFirst() }
}
