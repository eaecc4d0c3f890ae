import DecreeSharding
import Glibc

/// How many files and connections this process may have open, and how many of them are for clients.
package struct OpenFileBudget: Hashable, Sendable {
    /// The file descriptors that are reserved for peers, for unidentified connections to the peer port
    /// (`TransportLimits.inboundConnectionsMax`), for operators' tools (`GatewayLimits.reservedConnectionsMax`), and for the files that
    /// every process has open.
    private static let reservedDescriptors = 352
    /// Descriptors reserved for each shard: its files, and those that are open while a snapshot of it is made.
    private static let descriptorsPerShard = 16
    /// Descriptors reserved for each event loop but the first: those of its selector and its pipe.
    private static let reservedPerLoop = 6

    /// The descriptors that SwiftNIO opens for an event loop: epoll, an eventfd and a timerfd.
    static let descriptorsPerEventLoop = 3

    package let limit: Int

    package init(limit: Int) { self.limit = limit }

    /// Raises the soft limit to the hard limit. Most shells and service managers set a low soft limit.
    static func withRaisedLimit() -> OpenFileBudget {
        var limits = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limits) == 0 else { return OpenFileBudget(limit: 1024) }
        let soft = limits.rlim_cur
        limits.rlim_cur = limits.rlim_max
        let isRaised = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limits) == 0
        return OpenFileBudget(limit: Int(clamping: isRaised ? limits.rlim_max : soft))
    }

    /// How many clients the node with this directory can accept.
    func clientsMax(_ cluster: ClusterDescription, _ node: NodeDescription, directory: String, loops: Int, atMost ceiling: Int) -> Int {
        clientsMax(
            shards: NodeStorage.localShardIndexes(directory, cluster, node).count, loops: loops,
            monitoring: node.http == nil ? 0 : MonitoringPort.descriptorsMax(nodes: cluster.nodes.count), atMost: ceiling)
    }

    /// How many clients fit within the limit, with `monitoring` descriptors reserved for the HTTP port. Reserved descriptors have priority,
    /// but clients get at least a quarter of the limit.
    package func clientsMax(shards: Int, loops: Int = 1, monitoring: Int = 0, atMost ceiling: Int) -> Int {
        let reservedDescriptors =
            Self.reservedDescriptors + monitoring + shards * Self.descriptorsPerShard + (loops - 1) * Self.reservedPerLoop
        return min(ceiling, max(limit - reservedDescriptors, limit / 4, 1))
    }
}
