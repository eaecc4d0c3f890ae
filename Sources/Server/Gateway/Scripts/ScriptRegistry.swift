package import DecreePaxos
import DecreeReplica
import DecreeScripting
import DecreeShardState
import NIOCore
import Synchronization

/// An event loop's access to the node's scripts. It keeps the script caches of the other nodes up to date.
package final class ScriptRegistry {
    /// Nil where no scripts can run.
    let engine: ScriptEngine?
    let cache: ScriptCache
    let history: ScriptHistory
    private let shared: SharedGateway
    private let eventLoop: any EventLoop
    private let broadcast: (Broadcast) -> Void
    /// The other nodes that this one has streams with.
    private var connectedNodes: Set<NodeID> = []
    /// The hashes of the scripts that other nodes have yet to be sent.
    private var unsharedScripts: ArraySlice<[UInt8]> = []

    init(engine: ScriptEngine?, shared: SharedGateway, eventLoop: any EventLoop, broadcast: @escaping (Broadcast) -> Void) {
        self.engine = engine
        self.shared = shared
        self.eventLoop = eventLoop
        self.broadcast = broadcast
        cache = engine?.cache ?? ScriptCache()
        history = engine?.history ?? ScriptHistory()
    }

    /// Of this node's clients, or of any client where this node leads.
    var isAnyRunning: Bool { shared.scriptsInFlight.load(ordering: .relaxed) > 0 || engine?.isBusy ?? false }

    /// Returns the script's hash.
    @discardableResult func add(_ source: [UInt8]) -> [UInt8] {
        let (hash, isNew) = cache.insert(source)
        if isNew { broadcast(.script(source)) }
        return hash
    }

    func source(named hash: String) -> [UInt8]? { cache.source(of: Array(hash.lowercased().utf8)) }

    func flush() {
        cache.removeAll()
        broadcast(.scriptsForgotten)
    }

    /// A script runs where its shard is led, which may be any node.
    func kill() {
        engine?.kill()
        broadcast(.scriptsKilled)
    }

    /// Sends the scripts to newly connected nodes.
    package func streamsChanged(with nodes: [NodeID]) {
        if !connectedNodes.isSuperset(of: nodes) { share() }
        connectedNodes = Set(nodes)
    }

    /// Also to be called for each new connection to a node. After a quick restart its streams have never counted as lost.
    package func share() {
        let isSharing = !unsharedScripts.isEmpty
        unsharedScripts = cache.hashes[...]
        if !isSharing { shareSomeScripts() }
    }

    /// All at once would fill the queues to other nodes, which then drop the rest.
    private func shareSomeScripts() {
        var remaining = 1 << 20
        while remaining > 0, let hash = unsharedScripts.popFirst() {
            guard let source = cache.source(of: hash) else { continue }
            broadcast(.script(source))
            remaining -= source.count + hash.count
        }
        guard !unsharedScripts.isEmpty else { return }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(50)) { [self] in shareSomeScripts() }
    }
}
