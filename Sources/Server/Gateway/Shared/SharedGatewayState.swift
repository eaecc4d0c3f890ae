import DecreeCommands
package import DecreeLoops
import DecreeShardState
package import DecreeSharding
import NIOCore
import Synchronization

/// The state that the gateways of all of a node's event loops share, such as the options, the directory of clients and the memory limits.
/// Each property has its own lock or is atomic. An ordinary `GET` or `SET` takes none of these locks.
package final class SharedGatewayState: Sendable {
    /// The settings that apply to the whole node and can change at run time. Each gateway works with a copy.
    struct RuntimeOptions {
        var clientsMax: Int
        /// A client that is idle for this long is disconnected. 0 means never.
        var idleTimeoutSeconds: Int
        var trackedKeysMax: Int
        var keyspaceEvents: KeyspaceEventFlags
        var encodingThresholds: EncodingThresholds = .standard
        var slowLog = SlowLog.Settings()
        /// The end and the scope of the current `CLIENT PAUSE`. Nil if there is none.
        var clientPause: (until: NIODeadline, onlyWrites: Bool)?
        /// What this node, in its emulation of Redis Sentinel, knows about the health of the cluster's nodes. Nil until its first check of
        /// them.
        var sentinel: SentinelClusterView?
        /// Whether commands on keys have to wait until the node has heard from its cluster. A node with a new data directory does not know
        /// yet which users `ACL SETUSER` has defined, nor which shards still exist.
        var awaitsACLUsersFromCluster: Bool = false
    }

    let settings: ClusterSettings
    let limits: GatewayLimits
    let gateways: PerLoop<Gateway>
    let options: Mutex<RuntimeOptions>
    let clients: Mutex<ClientDirectory>
    /// The number of entries in `clients`, duplicated here so that it can be read without locking `clients`.
    let clientCount = Atomic(0)
    /// The number of unanswered scripts of this node's clients.
    let inFlightScriptCount = Atomic(0)
    let relayedConnectionCount = Atomic<Int>(0)
    let slowLog = Mutex(SlowLog())
    let aclLog = Mutex(ACLLog())
    let latencyEvents = Mutex<LatencyEvents>(LatencyEvents())
    let sentinel = Mutex<SentinelState>(SentinelState())
    /// The number of keys in the shards, as this datacenter's replicas last reported it, for `INFO`. All counts are 0 before the first
    /// report.
    let keyCounts = Mutex<KeyCounts>(KeyCounts())
    /// Whether the shards have ever reported a hash with expiring fields. From then on, `INFO` shows the number of such hashes.
    let hasSeenHashFieldTTLs = Atomic<Bool>(false)
    let clientPortSupportsTLS = Atomic<Bool>(false)
    let trafficRate = Mutex<TrafficRate>(TrafficRate())
    /// The last timestamp that was given to a blocking command such as `BLPOP`, in microseconds. It is kept so that each one gets a unique
    /// timestamp.
    let lastBlockingStartMicroseconds = Mutex<Int64>(0)
    let clientMemoryTotals: ClientMemoryTotals
    /// Parses long requests and encodes long replies. If it is nil, the event loops do that themselves.
    let worker: GatewayWorker?

    package init(loops: LoopSet, settings: ClusterSettings, limits: GatewayLimits = GatewayLimits(), worker: GatewayWorker? = nil) {
        self.worker = worker
        var limits = limits
        limits.raiseToFitLargestValues(settings)
        self.limits = limits
        self.settings = settings
        gateways = PerLoop(loops)
        let events = KeyspaceEventFlags(settings.keyspaceEvents) ?? KeyspaceEventFlags()
        options = Mutex(
            RuntimeOptions(
                clientsMax: limits.clientsMax, idleTimeoutSeconds: settings.idleTimeoutSeconds, trackedKeysMax: limits.trackedKeysMax,
                keyspaceEvents: events))
        clients = Mutex(ClientDirectory(loopCount: loops.count))
        clientMemoryTotals = ClientMemoryTotals(limits)
    }
}
