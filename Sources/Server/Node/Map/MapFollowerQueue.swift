import DecreeClusterFile
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeTransport
import Synchronization

/// The event queue of a node's `MapFollower`. Thread-safe.
final class MapFollowerQueue: Sendable {
    enum Event: Sendable {
        case request(NodeAdminRequest, answer: @Sendable (AdministrationReply) -> Void)
        case mapPolled(ClusterMap)
        /// A peer's map says that this node has been removed.
        case removed(by: NodeID, epoch: UInt64)
        case unknownPeerConnected(by: UnknownCaller)
        /// The node has reloaded the users from its files.
        case usersChanged
    }

    static let busyReply = AdministrationReply.refused("BUSY this node is stopping, or has many such requests waiting; try again")

    private let queue = AsyncStream.makeStream(of: Event.self, bufferingPolicy: .bufferingOldest(32))
    private let isFinishedFlag = Atomic(false)

    var events: AsyncStream<Event> { queue.stream }
    var isFinished: Bool { isFinishedFlag.load(ordering: .relaxed) }

    func add(_ request: NodeAdminRequest, answer: @escaping @Sendable (AdministrationReply) -> Void) {
        guard case .enqueued = queue.continuation.yield(.request(request, answer: answer)) else { return answer(Self.busyReply) }
    }

    /// Queues a polled map. If the queue is full, the map is dropped, and the next poll finds it again.
    func mapPolled(_ map: ClusterMap) { queue.continuation.yield(.mapPolled(map)) }

    func removed(by peer: NodeID, epoch: UInt64) { queue.continuation.yield(.removed(by: peer, epoch: epoch)) }

    func unknownPeerConnected(by caller: UnknownCaller) { queue.continuation.yield(.unknownPeerConnected(by: caller)) }

    func usersChanged() { queue.continuation.yield(.usersChanged) }

    func finish() {
        isFinishedFlag.store(true, ordering: .relaxed)
        queue.continuation.finish()
    }
}
