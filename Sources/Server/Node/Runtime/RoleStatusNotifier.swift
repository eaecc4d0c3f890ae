import DecreeLoops
import DecreeReplica
import NIOCore

/// Notifies the service manager of the shards that the node leads. It coalesces changes, since an election may affect many shards. Confined
/// to the node's first event loop.
final class RoleStatusNotifier {
    private static let coalescingDelay = TimeAmount.milliseconds(100)

    private let serviceManager: ServiceManager
    private let eventLoop: NIOIsolatedEventLoop
    private var isNotificationScheduled = false
    private var isStopped = false
    private let shards: NodeShards

    init(_ serviceManager: ServiceManager, _ shards: NodeShards, eventLoop: any EventLoop) {
        self.serviceManager = serviceManager
        self.shards = shards
        self.eventLoop = eventLoop.assumeIsolated()
    }

    /// Call this when a replica's role may have changed.
    func scheduleNotification() {
        guard !isNotificationScheduled, !isStopped else { return }
        isNotificationScheduled = true
        eventLoop.scheduleTask(in: Self.coalescingDelay) { [weak self] in
            guard let self, !isStopped else { return }
            isNotificationScheduled = false
            shards.gather {
                $0.servers.filter { !$0.settings.shard.isMap }.map(\.report)
            } completion: { reports in
                if !self.isStopped { self.serviceManager.notifyStatus(Self.statusLine(Array(reports.joined()))) }
            }
        }
    }

    func stop() { isStopped = true }

    private static func statusLine(_ reports: [ShardReport]) -> String {
        let exceptions = [
            ("without a leader", reports.count { $0.role == .follower && $0.leader == nil }),
            ("waiting for other nodes", reports.count { $0.role == .bootstrapping }),
            ("without a vote", reports.count { $0.role == .notMember }),
        ]
        let leading = "shards led: \(reports.count { $0.role == .leader }) of \(reports.count)"
        return ([leading] + exceptions.filter { $0.1 > 0 }.map { "\($0.0): \($0.1)" }).joined(separator: ", ")
    }
}
