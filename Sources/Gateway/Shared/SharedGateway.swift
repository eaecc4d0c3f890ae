package import Loops
import NIOCore
package import Sharding
import Synchronization

/// What the gateways of a node's event loops have in common. An ordinary read or write takes none of these locks.
package final class SharedGateway: Sendable {
    /// What clients can set for the whole node. Each gateway works with a copy.
    struct Options {
        var clientsMax: Int
        var trackedKeysMax: Int
        var keyspaceEvents: KeyspaceEvents
        var encodings = EncodingBounds()
        var slowLog = SlowLog.Settings()
        /// What `CLIENT PAUSE` has said.
        var pause: (until: NIODeadline, onlyWrites: Bool)?
    }

    let settings: ClusterSettings
    let limits: GatewayLimits
    let gateways: PerLoop<Gateway>
    let options: Mutex<Options>
    let clients: Mutex<ClientDirectory>
    /// As many as `clients` has, to be read without its lock.
    let clientCount = Atomic(0)
    let scripts = Mutex(ScriptCache())
    /// Scripts of this node's clients that are not answered yet.
    let scriptsUnderway = Atomic(0)
    let slowLog = Mutex(SlowLog())
    let accessLog = Mutex(AccessLog())
    /// What this datacenter's replicas have last said. Empty before that.
    let databaseSizes = Mutex<[Int64]>([])
    let lastArrival = Mutex<Int64>(0)
    /// The unfinished requests of all clients, in bytes. Small ones are not counted.
    let unfinishedBytes = Atomic(0)
    /// Replies that clients have not taken yet.
    let waitingReplyBytes = Atomic(0)
    /// The same, and replies that are still expected.
    let waitingReplies: SharedBound
    /// Requests that wait behind these replies.
    let waitingRequests: SharedBound

    package init(loops: LoopSet, settings: ClusterSettings, limits: GatewayLimits = GatewayLimits()) {
        var limits = limits
        // A request must have room for a value of the allowed size.
        limits.requestBytesMax = max(limits.requestBytesMax, 2 * (settings.valueBytesMax + settings.keyBytesMax))
        self.limits = limits
        self.settings = settings
        gateways = PerLoop(loops)
        let events = KeyspaceEvents(settings.keyspaceEvents) ?? KeyspaceEvents()
        options = Mutex(Options(clientsMax: limits.clientsMax, trackedKeysMax: limits.trackedKeysMax, keyspaceEvents: events))
        clients = Mutex(ClientDirectory(loopCount: loops.count))
        waitingReplies = SharedBound(limits.outputBytesMax / 3 * 2)
        waitingRequests = SharedBound(limits.waitingRequestBytesMax)
    }
}
