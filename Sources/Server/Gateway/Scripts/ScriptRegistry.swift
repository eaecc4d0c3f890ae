package import DecreePaxos
import DecreeReplica
import DecreeScripting
import DecreeShardState
import NIOCore
import Synchronization

/// One event loop's interface to the node's script cache and script engine. It also sends new scripts to the other nodes, so that their
/// caches have them too.
package final class ScriptRegistry {
    /// The engine that runs scripts. Nil if this node runs none.
    let engine: ScriptEngine?
    let cache: ScriptCache
    let runHistory: ScriptHistory
    private let shared: SharedGatewayState
    private let eventLoop: any EventLoop
    private let broadcast: (Broadcast) -> Void
    /// The other nodes to which this one is currently connected.
    private var connectedNodes: Set<NodeID> = []
    /// The hashes of the scripts that have yet to be sent to the other nodes.
    private var unsentScriptHashes: ArraySlice<[UInt8]> = []

    init(engine: ScriptEngine?, shared: SharedGatewayState, eventLoop: any EventLoop, broadcast: @escaping (Broadcast) -> Void) {
        self.engine = engine
        self.shared = shared
        self.eventLoop = eventLoop
        self.broadcast = broadcast
        cache = engine?.cache ?? ScriptCache()
        runHistory = engine?.history ?? ScriptHistory()
    }

    /// Whether a script of one of this node's clients is in flight, or this node is running any client's script as a leader.
    var isAnyRunning: Bool { shared.inFlightScriptCount.load(ordering: .relaxed) > 0 || engine?.isBusy ?? false }

    /// Caches a script, sends it to the other nodes if it is new, and returns its hash.
    @discardableResult func add(_ source: [UInt8]) -> [UInt8] {
        let (hash, isNew) = cache.insert(source)
        if isNew { broadcast(.script(source)) }
        return hash
    }

    func source(forHash hash: String) -> [UInt8]? { cache.source(of: Array(hash.lowercased().utf8)) }

    func removeAllScripts() {
        cache.removeAll()
        broadcast(.scriptsFlushed)
    }

    /// Kills the running script on every node, since a script runs at its shard's leader, which may be any node.
    func kill() {
        engine?.kill()
        broadcast(.scriptsKilled)
    }

    /// Records which nodes are connected. If one of them is new, all cached scripts are sent out again.
    package func connectedPeersChanged(to nodes: [NodeID]) {
        if !connectedNodes.isSuperset(of: nodes) { sendScriptsToPeers() }
        connectedNodes = Set(nodes)
    }

    /// Begins to send all cached scripts to the other nodes. It is also called for every new connection to a node that is already listed
    /// as connected, because that node may have restarted quickly and lost its scripts.
    package func sendScriptsToPeers() {
        let isSharing = !unsentScriptHashes.isEmpty
        unsentScriptHashes = cache.hashes[...]
        if !isSharing { sendNextScriptBatch() }
    }

    /// Sends about 1 MiB of scripts, and schedules the rest. Sending all in one go would fill the queues to other nodes, which then drop
    /// the excess.
    private func sendNextScriptBatch() {
        var remaining = 1 << 20
        while remaining > 0, let hash = unsentScriptHashes.popFirst() {
            guard let source = cache.source(of: hash) else { continue }
            broadcast(.script(source))
            remaining -= source.count + hash.count
        }
        guard !unsentScriptHashes.isEmpty else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [self] in sendNextScriptBatch() }
    }
}
