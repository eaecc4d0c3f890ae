import DecreeCommands
package import DecreeLoops
import DecreeShardState
package import DecreeSharding
import NIOCore
import Synchronization

/// What the gateways of a node's event loops have in common. An ordinary read or write takes none of these locks.
package final class SharedGateway: Sendable {
    /// What clients can set for the whole node. Each gateway works with a copy.
    struct Options {
        var clientsMax: Int
        var trackedKeysMax: Int
        var keyspaceEvents: KeyspaceEvents
        var encodings: EncodingBounds = .standard
        var slowLog = SlowLog.Settings()
        /// Set by `CLIENT PAUSE`.
        var pause: (until: NIODeadline, onlyWrites: Bool)?
        /// Nil until the node has looked at its peers.
        var sentinel: SentinelView?
        /// A node with a new directory does not know yet what `ACL SETUSER` has done, nor which shards are left. Commands on keys wait meanwhile.
        var awaitsUsers: Bool = false
    }

    let settings: ClusterSettings
    let limits: GatewayLimits
    let gateways: PerLoop<Gateway>
    let options: Mutex<Options>
    let clients: Mutex<ClientDirectory>
    /// As many as `clients` has, to be read without its lock.
    let clientCount = Atomic(0)
    /// Scripts of this node's clients that are not answered yet.
    let scriptsInFlight = Atomic(0)
    let relayCount = Atomic<Int>(0)
    let slowLog = Mutex(SlowLog())
    let aclLog = Mutex(ACLLog())
    let latencyEvents = Mutex<LatencyEvents>(LatencyEvents())
    let sentinel = Mutex<SentinelState>(SentinelState())
    /// The latest answer of this datacenter's replicas. All are 0 before the first one.
    let keyCounts = Mutex<KeyCounts>(KeyCounts())
    /// Whether any of these answers has counted a hash with expiring fields.
    let hasSeenFieldTTLs = Atomic<Bool>(false)
    /// Whether the client port takes TLS.
    let offersTLS = Atomic<Bool>(false)
    let trafficRate = Mutex<TrafficRate>(TrafficRate())
    let lastArrival = Mutex<Int64>(0)
    let memory: ClientMemory
    /// Without one, the event loops do all the work.
    let worker: GatewayWorker?

    package init(loops: LoopSet, settings: ClusterSettings, limits: GatewayLimits = GatewayLimits(), worker: GatewayWorker? = nil) {
        self.worker = worker
        var limits = limits
        limits.fit(settings)
        self.limits = limits
        self.settings = settings
        gateways = PerLoop(loops)
        let events = KeyspaceEvents(settings.keyspaceEvents) ?? KeyspaceEvents()
        options = Mutex(Options(clientsMax: limits.clientsMax, trackedKeysMax: limits.trackedKeysMax, keyspaceEvents: events))
        clients = Mutex(ClientDirectory(loopCount: loops.count))
        memory = ClientMemory(limits)
    }
}
